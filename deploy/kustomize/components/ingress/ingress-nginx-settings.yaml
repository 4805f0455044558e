# Not a resource of this component: ingress-nginx has no annotations for these, so they go into the controller's own ConfigMap and
# hold for all of its hosts. docs/operations/proxies.md says how to apply them, and what fails without them.
data:
  # A context of up to 12 KiB in a request.
  large-client-header-buffers: 4 16k
  # Only for metadata names with anything but letters, digits and dashes. Leave it out if another application behind this controller
  # takes "_" in a header name for "-".
  ignore-invalid-headers: "false"
