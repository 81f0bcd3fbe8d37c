apiVersion: v1
kind: ServiceAccount
metadata: { name: widgets, namespace: default }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: widgets }
rules:
  - apiGroups: [example.com]
    resources: [widgets]
    verbs: [list, watch]
  - apiGroups: [example.com]
    resources: [widgets/status]
    verbs: [update]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch, create, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: widgets }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: widgets }
subjects:
  - { kind: ServiceAccount, name: widgets, namespace: default }
