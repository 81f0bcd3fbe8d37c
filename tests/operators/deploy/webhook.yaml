apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: credentials
webhooks:
  - name: databases.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig:
      service:
        namespace: default
        name: credentials
        path: /validate
    rules:
      - apiGroups: [example.com]
        apiVersions: [v1]
        resources: [databases, databases/status]
        operations: [CREATE, UPDATE]
