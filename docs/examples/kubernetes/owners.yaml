# The finalizer selects the Orphan deletion policy, so this ReplicaSet's pods outlive it.
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: kept, finalizers: [orphan]}
spec:
  selector: {matchLabels: {app: kept}}
  template:
    metadata: {labels: {app: kept}}
    spec:
      containers: [{name: main, image: "web:1"}]
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: gone}
spec:
  selector: {matchLabels: {app: gone}}
  template:
    metadata: {labels: {app: gone}}
    spec:
      containers: [{name: main, image: "web:1"}]
