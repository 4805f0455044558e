# A patch for the controller's own ConfigMap, not a resource of this component. ingress-nginx has no
# annotations for these settings, so they apply to all of its hosts. See docs/operations/proxies.md,
# "Ingress controllers".
data:
  # A request can carry a context of up to 12 KiB.
  large-client-header-buffers: 4 16k
  # Needed only for metadata names with characters other than letters, digits and dashes. Omit it if another
  # application behind this controller treats "_" in a header name as "-".
  ignore-invalid-headers: "false"
