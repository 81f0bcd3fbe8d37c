# Widgets with the fields of a typical operator, for the benchmark of spec changes.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: widgets.example.com
spec:
  group: example.com
  scope: Namespaced
  names: { plural: widgets, kind: Widget }
  versions:
    - name: v1
      served: true
      storage: true
      subresources: { status: {} }
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                color: { type: string }
                image: { type: string, default: "widget:1" }
                replicas: { type: integer, minimum: 1 }
                paused: { type: boolean }
                shape: { type: string, enum: [round, square] }
                serviceAccountName: { type: string }
                args: { type: array, items: { type: string } }
                labels: { type: object, additionalProperties: { type: string } }
                env:
                  type: array
                  items: { type: object, properties: { name: { type: string }, value: { type: string } } }
                resources:
                  type: object
                  properties:
                    requests: { type: object, additionalProperties: { type: string } }
                    limits: { type: object, additionalProperties: { type: string } }
                backup:
                  type: object
                  properties: { schedule: { type: string }, size: { type: string } }
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
