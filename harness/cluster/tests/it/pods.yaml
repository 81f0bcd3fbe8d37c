apiVersion: v1
kind: Namespace
metadata: {name: store}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: shop, namespace: store}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: shop, namespace: store}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: shop}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: store}
data: {colour: green}
---
apiVersion: v1
kind: Service
metadata: {name: front, namespace: store}
spec:
  selector: {app: shop}
  ports: [{port: 8000, targetPort: lines}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, namespace: store}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      serviceAccountName: shop
      containers:
      - name: server
        image: example.com/acme/shop-server:1.2
        ports: [{name: lines, containerPort: 80}]
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: COLOUR, valueFrom: {configMapKeyRef: {name: settings, key: colour}}}
        readinessProbe: {tcpSocket: {port: lines}, periodSeconds: 1}
        volumeMounts:
        - {name: settings, mountPath: /etc/shop}
        - {name: settings, mountPath: /shop-colour, subPath: colour}
        - {name: data, mountPath: /shop-data}
      - name: sidecar
        image: sidecar
      volumes:
      - {name: settings, configMap: {name: settings}}
      - {name: data, emptyDir: {}}
