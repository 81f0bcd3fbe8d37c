# The manifests of src/credentials.rs. The role may delete Secrets, which it never needs, and may not create Events.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: credentials
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: credentials
rules:
  - apiGroups: [example.com]
    resources: [databases]
    verbs: [list, watch]
  - apiGroups: [example.com]
    resources: [databases/status]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create, patch]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: credentials
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: credentials
subjects:
  - kind: ServiceAccount
    name: credentials
    namespace: default
