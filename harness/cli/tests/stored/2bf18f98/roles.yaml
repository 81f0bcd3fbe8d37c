apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: buckets, namespace: default }
rules:
  - { apiGroups: [example.com], resources: [widgets, widgets/status], verbs: [list, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: buckets, namespace: default }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: buckets }
subjects:
  - { kind: ServiceAccount, name: default, namespace: default }
