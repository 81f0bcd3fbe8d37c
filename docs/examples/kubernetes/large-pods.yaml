# A node has 32 cores, so it has room for one of these pods.
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: large}
spec:
  replicas: 3
  selector: {matchLabels: {app: large}}
  template:
    metadata: {labels: {app: large}}
    spec:
      containers: [{name: main, image: "web:1", resources: {requests: {cpu: "20"}}}]
