apiVersion: apps/v1
kind: Deployment
metadata: {name: edge}
spec:
  selector: {matchLabels: {app: edge}}
  template:
    metadata: {labels: {app: edge}}
    spec:
      containers:
        - name: edge
          image: proxy:1
          ports: [{name: front, containerPort: 8081}, {containerPort: 9000}]
          volumeMounts: [{name: routes, mountPath: /etc/proxy}]
      volumes: [{name: routes, configMap: {name: routes}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: routes}
data:
  routes: |
    shop.example/store web:80
    shop.example/Cached web-pods:80
    shop.example/cart cart:80
---
apiVersion: v1
kind: Service
metadata: {name: edge}
spec:
  selector: {app: edge}
  ports: [{name: metrics, port: 9000}, {name: front, port: 80, targetPort: front}]
---
apiVersion: v1
kind: Service
metadata: {name: web-pods}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  rules:
    - host: shop.example
      http:
        paths:
          - {path: /store, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
