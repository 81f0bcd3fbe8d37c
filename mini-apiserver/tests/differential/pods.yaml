apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  nodeName: worker
  restartPolicy: OnFailure
  serviceAccountName: builder
  activeDeadlineSeconds: 600
  terminationGracePeriodSeconds: 20
  hostname: web
  subdomain: shop
  imagePullSecrets: [{name: registry}]
  readinessGates: [{conditionType: example.com/ready}]
  initContainers:
  - {name: setup, image: "busybox:1", command: [sh]}
  - name: proxy
    image: example.com/proxy
    restartPolicy: Always
    startupProbe: {grpc: {port: 9000}}
    resources: {requests: {cpu: 10m}}
  containers:
  - name: web
    image: "nginx:1.27"
    imagePullPolicy: IfNotPresent
    terminationMessagePolicy: FallbackToLogsOnError
    ports: [{name: http, containerPort: 80, hostPort: 8080, protocol: TCP}]
    resources:
      requests: {cpu: 100m, memory: 64Mi}
      limits: {cpu: "1", memory: 128Mi}
    resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
    livenessProbe:
      httpGet: {path: /live, port: http, scheme: HTTPS, httpHeaders: [{name: X-Probe, value: "1"}]}
      periodSeconds: 5
      terminationGracePeriodSeconds: 5
    readinessProbe: {tcpSocket: {port: 80}, successThreshold: 2}
    lifecycle: {postStart: {exec: {command: [init]}}, preStop: {sleep: {seconds: 5}}}
status:
  phase: Running
  hostIP: 10.0.0.1
  hostIPs: [{ip: 10.0.0.1}]
  podIP: 10.1.0.5
  podIPs: [{ip: 10.1.0.5}, {ip: "fd00::5"}]
  observedGeneration: 1
  conditions: [{type: Ready, status: "True", observedGeneration: 1}]
  initContainerStatuses: [{name: setup, state: {terminated: {exitCode: 0}}}]
  containerStatuses:
  - {name: web, ready: true, state: {running: {}}, resources: {requests: {cpu: 100m}}, user: {linux: {uid: 1, gid: 1}}}
---
apiVersion: v1
kind: Pod
metadata: {name: environment}
spec:
  restartPolicy: Never
  dnsPolicy: None
  dnsConfig: {nameservers: [10.0.0.10], searches: [shop.example.com], options: [{name: ndots, value: "2"}]}
  hostAliases: [{ip: 10.0.0.2, hostnames: [db.example.com]}]
  hostnameOverride: other
  resourceClaims: [{name: gpu, resourceClaimName: gpu}]
  volumes: [{name: scratch, emptyDir: {medium: Memory, sizeLimit: 1Gi}}]
  containers:
  - name: main
    image: "tool@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
    restartPolicy: Never
    restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
    resources:
      limits: {memory: 1Gi, example.com/gpu: "1", hugepages-2Mi: 4Mi}
      claims: [{name: gpu, request: one}]
    env:
    - {name: PLAIN, value: text}
    - {name: NODE, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}}
    - {name: APP, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}
    - {name: CPU, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
    - {name: KEY, valueFrom: {configMapKeyRef: {name: settings, key: app.yaml}}}
    - {name: PASSWORD, valueFrom: {secretKeyRef: {name: opaque, key: password, optional: true}}}
    - {name: FILE, valueFrom: {fileKeyRef: {volumeName: scratch, path: env, key: A}}}
    envFrom: [{prefix: APP_, configMapRef: {name: settings}}, {secretRef: {name: opaque}}]
---
apiVersion: v1
kind: Pod
metadata: {name: placed, labels: {app: web, revision: "1"}}
spec:
  priorityClassName: high
  runtimeClassName: sandbox
  nodeSelector: {disk: ssd}
  schedulingGates: [{name: example.com/quota}]
  resources: {limits: {cpu: "2", memory: 1Gi}}
  tolerations:
  - {key: example.com/gpu, operator: Equal, value: big, effect: NoSchedule}
  - {operator: Exists, effect: NoExecute, tolerationSeconds: 60}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{key: zone, operator: In, values: [a]}, {key: cores, operator: Gt, values: ["4"]}]
          matchFields: [{key: metadata.name, operator: NotIn, values: [old]}]
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 10, preference: {matchExpressions: [{key: fast, operator: Exists}]}}
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: zone
        namespaces: [shop]
        labelSelector: {matchLabels: {app: cache}}
        matchLabelKeys: [revision]
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {matchExpressions: [{key: tier, operator: DoesNotExist}]}
          mismatchLabelKeys: [app]
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, minDomains: 2, nodeTaintsPolicy: Honor}
  - {maxSkew: 2, topologyKey: rack, whenUnsatisfiable: ScheduleAnyway, labelSelector: {}, matchLabelKeys: [app]}
  containers: [{name: main, image: "tool:latest", resources: {requests: {cpu: 500m}}}]
---
apiVersion: v1
kind: Pod
metadata:
  name: confined
  annotations:
    container.apparmor.security.beta.kubernetes.io/other: localhost/strict
    controller.kubernetes.io/pod-deletion-cost: "5"
spec:
  os: {name: linux}
  hostUsers: false
  securityContext:
    runAsUser: 1000
    fsGroup: 2000
    supplementalGroups: [3000]
    supplementalGroupsPolicy: Strict
    fsGroupChangePolicy: OnRootMismatch
    seLinuxChangePolicy: Recursive
    seccompProfile: {type: RuntimeDefault}
    sysctls: [{name: net.core.somaxconn, value: "1024"}]
  containers:
  - name: main
    image: tool
    securityContext:
      runAsGroup: 1000
      allowPrivilegeEscalation: false
      procMount: Unmasked
      capabilities: {add: [NET_ADMIN], drop: [ALL]}
      seccompProfile: {type: Localhost, localhostProfile: profiles/main.json}
      appArmorProfile: {type: Localhost, localhostProfile: main}
  - {name: other, image: tool}
---
apiVersion: v1
kind: Pod
metadata: {name: windows}
spec:
  os: {name: windows}
  hostNetwork: true
  securityContext: {windowsOptions: {hostProcess: true, runAsUserName: 'NT AUTHORITY\SYSTEM', gmsaCredentialSpecName: web}}
  containers: [{name: main, image: tool, ports: [{containerPort: 53, protocol: UDP}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: mounts}
spec:
  serviceAccountName: builder
  containers:
  - name: main
    image: tool
    securityContext: {privileged: true}
    volumeMounts:
    - {name: config, mountPath: /etc/app, subPath: app.yaml, readOnly: true, recursiveReadOnly: Enabled}
    - {name: host, mountPath: /host, subPathExpr: $(NODE), mountPropagation: Bidirectional}
    volumeDevices: [{name: disk, devicePath: /dev/disk}]
  volumes:
  - {name: config, configMap: {name: settings, defaultMode: 256, items: [{key: app.yaml, path: app.yaml, mode: 420}]}}
  - {name: host, hostPath: {path: /var/log, type: Directory}}
  - {name: disk, persistentVolumeClaim: {claimName: data}}
  - {name: secret, secret: {secretName: opaque}}
  - name: about
    downwardAPI:
      items:
      - {path: labels, fieldRef: {fieldPath: metadata.labels}}
      - {path: memory, resourceFieldRef: {containerName: main, resource: requests.memory, divisor: 1Mi}}
  - name: all
    projected:
      sources:
      - serviceAccountToken: {path: token, expirationSeconds: 3600}
      - secret: {name: tls, items: [{key: tls.crt, path: ca.crt}]}
      - configMap: {name: settings}
  - name: own
    ephemeral:
      volumeClaimTemplate:
        metadata: {labels: {app: web}}
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  - {name: inline, csi: {driver: csi.example.com, nodePublishSecretRef: {name: opaque}}}
  - {name: model, image: {reference: "example.com/model:1"}}
  - {name: shared, nfs: {server: files.example.com, path: /export}}
---
apiVersion: v1
kind: Pod
metadata: {name: drivers}
spec:
  containers: [{name: main, image: tool}]
  volumes:
  - {name: a, awsElasticBlockStore: {volumeID: vol-1, partition: 1}}
  - {name: b, azureDisk: {diskName: d, diskURI: "https://example.com/d.vhd", cachingMode: None, kind: Dedicated}}
  - {name: c, azureFile: {secretName: opaque, shareName: s}}
  - {name: d, cephfs: {monitors: ["10.0.0.1:6789"]}}
  - {name: e, cinder: {volumeID: v, secretRef: {name: opaque}}}
  - {name: f, fc: {targetWWNs: ["500a0982991b8dc5"], lun: 2}}
  - {name: g, flexVolume: {driver: example/lvm, options: {size: "1"}}}
  - {name: h, flocker: {datasetName: d}}
  - {name: i, gcePersistentDisk: {pdName: d}}
  - {name: j, gitRepo: {repository: repo, directory: src}}
  - {name: k, glusterfs: {endpoints: e, path: p}}
  - {name: l, iscsi: {targetPortal: "10.0.0.1:3260", iqn: "iqn.2001-04.com.example:disk", lun: 0}}
  - {name: m, photonPersistentDisk: {pdID: d}}
  - {name: o, portworxVolume: {volumeID: v}}
  - {name: p, quobyte: {registry: "registry:7861", volume: v}}
  - {name: q, rbd: {monitors: ["10.0.0.1:6789"], image: i}}
  - {name: r, scaleIO: {gateway: g, system: s, volumeName: v, secretRef: {name: opaque}}}
  - {name: s, storageos: {volumeName: v}}
  - {name: t, vsphereVolume: {volumePath: p}}
