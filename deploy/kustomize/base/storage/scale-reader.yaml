# A terminating pod reads the StatefulSet's replica count to tell a restart from a scale-down, which needs a
# drain.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: circlet-scale-reader
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [storage]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: circlet-scale-reader
  labels:
    app.kubernetes.io/name: circlet
    app.kubernetes.io/component: storage
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: circlet-scale-reader
subjects:
  - kind: ServiceAccount
    name: storage
