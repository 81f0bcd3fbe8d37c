# Sequences for a scheduler, with what Kubernetes does. Each has its own namespace (`NS`, with the path `~`)
# and new nodes, into which its `nodes` are merged.
#
# A step creates a `pod` (with `labels`, `cpu`, a `spec`, and `at` a node), sends POST or PATCH with a `body`,
# or `remove`s a pod. `is` waits until the new pod, the pod of `then`, or the `field` of GET looks so:
# the node of the pod, or why it has none.
nodes:
  a:
    metadata: {name: a, labels: {kubernetes.io/hostname: a, zone: one, cores: "4"}}
    status: &status
      allocatable: {cpu: "4", memory: 8Gi, ephemeral-storage: 10Gi, pods: "10"}
      conditions: [{type: Ready, status: "True"}]
  b: {metadata: {name: b, labels: {kubernetes.io/hostname: b, zone: one, cores: "8"}}, status: *status}
  c: {metadata: {name: c, labels: {kubernetes.io/hostname: c, zone: two}}, status: *status}

before:
  - {POST: &priorities /apis/scheduling.k8s.io/v1/priorityclasses, body: {metadata: {name: middle}, value: 10}}
  - {POST: *priorities, body: {metadata: {name: high}, value: 100}}
  - {POST: *priorities, body: {metadata: {name: polite}, value: 100, preemptionPolicy: Never}}
  - POST: /apis/node.k8s.io/v1/runtimeclasses
    body: {metadata: {name: heavy}, handler: heavy, overhead: {podFixed: {cpu: "2"}}}

parts:
  - &in-two {zone: two}
  - &web {matchLabels: {app: web}}
  - &web-host {labelSelector: *web, topologyKey: kubernetes.io/hostname}
  - &web-zone {labelSelector: *web, topologyKey: zone}
  - &apart {affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [*web-host]}}}
  - &near {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [*web-zone]}}}
  - &spread {labelSelector: *web, topologyKey: zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
  - &tainted {spec: {taints: [{key: k, value: v, effect: NoSchedule}]}}
  - &claimed {volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}
  - &size {requests: {storage: 1Gi}}
  - &claim {metadata: {name: data}, spec: {storageClassName: NS, accessModes: [ReadWriteOnce], resources: *size}}
  - &bound {metadata: {annotations: {pv.kubernetes.io/bind-completed: "yes"}}, spec: {volumeName: NS}}
  - &on-b {required: {nodeSelectorTerms: [{matchExpressions: [{key: cores, operator: In, values: ["8"]}]}]}}
  - &volume
    metadata: {name: NS}
    spec: {storageClassName: NS, capacity: {storage: 2Gi}, accessModes: [ReadWriteOnce], local: {path: /x}, nodeAffinity: *on-b}
  - &classes /apis/storage.k8s.io/v1/storageclasses

sequences:
  too-large:
    steps:
      - {pod: p, cpu: "5000", is: "3 Insufficient cpu. | 3 unhelpful."}
      - pod: q
        spec: {containers: [{name: c, image: i, resources: {requests: {memory: 9Gi, ephemeral-storage: 11Gi}}}]}
        is: "3 Insufficient ephemeral-storage, 3 Insufficient memory. | 3 unhelpful."
  room-after-a-deletion:
    steps:
      - {pod: p1, cpu: "3", at: a}
      - {pod: p2, cpu: "3", at: b}
      - {pod: p3, cpu: "4", is: c}
      - {pod: p4, cpu: 1001m, is: "3 Insufficient cpu. | 3 no victims."}
      - {remove: p2, then: p4, is: b}
  room-after-an-end:
    steps:
      - {pod: p1, cpu: "4", at: c}
      - {pod: p2, cpu: "1", spec: {nodeSelector: *in-two}, is: "1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector. | 1 no victims, 2 unhelpful."}
      - {PATCH: ~/pods/p1/status, body: {status: {phase: Succeeded}}, then: p2, is: c}
  init-containers:
    steps:
      - {pod: p, cpu: "3", spec: {initContainers: [{name: i, image: i, resources: {requests: {cpu: "4"}}}]}, is: a or b or c}
      - {pod: q, spec: {initContainers: [{name: i, image: i, resources: {requests: {cpu: "5"}}}]}, is: "3 Insufficient cpu. | 3 unhelpful."}
  sidecars:
    steps:
      - pod: p
        cpu: "3"
        spec: {initContainers: [&sidecar {name: s, image: i, restartPolicy: Always, resources: {requests: {cpu: "2"}}}]}
        is: "3 Insufficient cpu. | 3 unhelpful."
      - pod: q
        spec: {initContainers: [*sidecar, &init {name: i, image: i, resources: {requests: {cpu: "3"}}}]}
        is: "3 Insufficient cpu. | 3 unhelpful."
      - {pod: r, spec: {initContainers: [*init, *sidecar]}, is: a or b or c}
  overhead:
    steps:
      - {pod: p, cpu: "3", spec: {runtimeClassName: heavy, overhead: {cpu: "2"}}, is: "3 Insufficient cpu. | 3 unhelpful."}
  requests-of-the-pod:
    steps:
      - {pod: p, cpu: "1", spec: {resources: {requests: {cpu: "5"}}}, is: "3 Insufficient cpu. | 3 unhelpful."}
  extended-resource:
    nodes: {b: {status: {allocatable: {example.com/gpu: "1"}}}}
    steps:
      - {pod: p, spec: &gpu {containers: [{name: c, image: i, resources: {limits: {example.com/gpu: "1"}}}]}, is: b}
      - {pod: q, spec: *gpu, is: "3 Insufficient example.com/gpu. | 1 no victims, 2 unhelpful."}
  number-of-pods:
    nodes: {a: &one {status: {allocatable: {pods: "1"}}}, b: *one, c: *one}
    steps:
      - {pod: p1, at: a}
      - {pod: p2, at: c}
      - {pod: p3, is: b}
      - {pod: p4, cpu: "5", is: "3 Insufficient cpu, 3 Too many pods. | 3 unhelpful."}
      - {pod: p5, is: "3 Too many pods. | 3 no victims."}
  host-ports:
    steps:
      - {pod: p1, spec: {nodeSelector: *in-two, containers: [{name: c, image: i, ports: [{containerPort: 1, hostPort: 80, hostIP: 10.0.0.1}]}]}, is: c}
      - {pod: p2, spec: {nodeSelector: *in-two, containers: [{name: c, image: i, ports: [{containerPort: 1, hostPort: 80, hostIP: 10.0.0.2}]}]}, is: c}
      - {pod: p3, spec: {nodeSelector: *in-two, containers: [{name: c, image: i, ports: [{containerPort: 1, hostPort: 80, protocol: UDP}]}]}, is: c}
      - pod: p4
        spec: {nodeSelector: *in-two, hostNetwork: true, containers: [{name: c, image: i, ports: [{containerPort: 80}]}]}
        is: "1 node(s) didn't have free ports for the requested pod ports, 2 node(s) didn't match Pod's node affinity/selector. | 1 no victims, 2 unhelpful."
  node-selector:
    steps:
      - {pod: p, spec: {nodeSelector: {disk: fast}}, is: "3 node(s) didn't match Pod's node affinity/selector. | 3 unhelpful."}
      - {PATCH: /api/v1/nodes/b, body: {metadata: {labels: {disk: fast}}}, then: p, is: b}
  node-affinity:
    steps:
      - {pod: p, spec: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: cores, operator: Gt, values: ["5"]}]}]}}}}, is: b}
      - {pod: q, spec: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{}, {matchExpressions: [{key: cores, operator: NotIn, values: ["4", "8"]}]}]}}}}, is: c}
  named-node:
    steps:
      - pod: p
        cpu: "5"
        spec: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [b]}]}]}}}}
        is: "1 Insufficient cpu, 2 node(s) didn't satisfy plugin(s) [NodeAffinity]. | 3 unhelpful."
  preferred-node:
    steps:
      - {pod: load, cpu: "2", at: c}
      - pod: p
        spec:
          affinity:
            nodeAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
                - {weight: 1, preference: {matchExpressions: [{key: cores, operator: Exists}]}}
                - {weight: 9, preference: {matchExpressions: [{key: zone, operator: In, values: [two]}]}}
        is: c
  least-allocated:
    steps:
      - {pod: p1, cpu: "2", at: a}
      - {pod: p2, cpu: 100m, at: b}
      - {pod: p3, cpu: 100m, at: b}
      - {pod: p4, cpu: "3", at: c}
      - {pod: p5, cpu: 500m, is: b}
  taints:
    nodes: {a: *tainted, b: {spec: {taints: [{key: other, effect: NoExecute}]}}, c: {spec: {unschedulable: true}}}
    steps:
      - {pod: p, is: &kept-out "1 node(s) were unschedulable, 2 node(s) had untolerated taint(s). | 3 unhelpful."}
      - {pod: q, spec: {tolerations: [{key: k, value: w}, {key: other, operator: Exists, effect: NoSchedule}]}, is: *kept-out}
      - {pod: r, spec: {tolerations: [{key: k, value: v}]}, is: a}
      - {pod: s, spec: {tolerations: [{key: node.kubernetes.io/unschedulable, operator: Exists}]}, is: c}
      - {PATCH: /api/v1/nodes/c, body: {spec: {unschedulable: false}}, then: p, is: c}
  new-toleration:
    nodes: {a: *tainted, b: *tainted, c: *tainted}
    steps:
      - {pod: p, spec: {tolerations: [&all {operator: Exists, effect: NoExecute}]}, is: "3 node(s) had untolerated taint(s). | 3 unhelpful."}
      - {PATCH: ~/pods/p, body: {spec: {tolerations: [*all, {key: k, value: v}]}}, then: p, is: a or b or c}
  preferred-taints:
    nodes: {a: &avoided {spec: {taints: [{key: k, effect: PreferNoSchedule}]}}, c: *avoided}
    steps:
      - {pod: p1, cpu: "3", is: b}
      - {pod: p2, cpu: "1", is: b}
      - {pod: p3, cpu: "1", is: a or c}
  other-scheduler:
    steps:
      - {pod: p, spec: {schedulerName: other}}
      - {pod: q, is: a or b or c}
      - {then: p, is: untouched}
  gates:
    steps:
      - {pod: p, spec: {schedulingGates: [{name: example.com/wait}]}}
      - {pod: q, is: a or b or c}
      - {then: p, is: SchedulingGated}
      - {PATCH: ~/pods/p, body: {spec: {schedulingGates: []}}, then: p, is: a or b or c}
  anti-affinity:
    steps:
      - {pod: p1, labels: {app: web}, spec: *apart, at: a}
      - {pod: p2, labels: {app: web}, spec: *apart, is: b or c}
      - {pod: p3, labels: {app: web}, spec: *apart, is: b or c}
      - {pod: p4, labels: {app: web}, spec: *apart, is: "3 node(s) didn't match pod anti-affinity rules. | 3 no victims."}
      - {PATCH: ~/pods/p1, body: {metadata: {labels: {app: old}}}, then: p4, is: "1 node(s) didn't satisfy existing pods anti-affinity rules, 2 node(s) didn't match pod anti-affinity rules. | 3 no victims."}
      - {remove: p2, then: p4, is: b or c}
  anti-affinity-of-others:
    steps:
      - {pod: p, at: a, spec: {affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [*web-zone]}}}}
      - {pod: load, cpu: "3", at: c}
      - {pod: q, labels: {app: web}, is: c}
  affinity:
    steps:
      - {pod: p, spec: *near, is: "3 node(s) didn't match pod affinity rules. | 3 unhelpful."}
      - {pod: q, labels: {app: web}, at: c}
      - {then: p, is: c}
  affinity-to-itself:
    nodes: {a: {metadata: {labels: {zone: null}}}, b: {metadata: {labels: {zone: null}}}}
    steps:
      - {pod: p, labels: {app: web}, spec: *near, is: c}
  namespaces-of-a-term:
    steps:
      - {pod: p, labels: {app: web}, at: c}
      - pod: q
        spec: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: *web, topologyKey: zone, namespaces: [default]}]}}}
        is: "3 node(s) didn't match pod affinity rules. | 3 unhelpful."
      - pod: r
        spec: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: *web, topologyKey: zone, namespaceSelector: {matchLabels: {sequence: NS}}}]}}}
        is: c
  label-keys:
    steps:
      - {pod: p, labels: {app: web, version: one}, at: a}
      - {pod: q, labels: {app: web, version: two}, at: c}
      - pod: r
        labels: {version: one}
        spec: {affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: *web, topologyKey: zone, matchLabelKeys: [version]}]}}}
        is: c
  preferred-pods:
    steps:
      - {pod: p, labels: {app: web}, cpu: "1", at: b}
      - {pod: load, cpu: "2", at: c}
      - {pod: q, spec: {affinity: {podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 5, podAffinityTerm: *web-host}]}}}, is: b}
      - {pod: r, spec: {affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 5, podAffinityTerm: *web-zone}]}}}, is: c}
  spread:
    steps:
      - {pod: p1, labels: {app: web}, at: a}
      - {pod: load, cpu: "3", at: c}
      - {pod: p2, labels: {app: web}, spec: &even {topologySpreadConstraints: [*spread]}, is: c}
      - {pod: p3, labels: {app: web}, cpu: "2", spec: *even, is: a or b}
      - {pod: p4, labels: {app: web}, cpu: "2", spec: *even, is: "1 Insufficient cpu, 2 node(s) didn't match pod topology spread constraints. | 3 no victims."}
      - {pod: p5, labels: {app: web}, at: c}
      - {then: p4, is: a or b}
  spread-without-the-label:
    steps:
      - pod: p
        spec: {topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]}
        is: "3 node(s) didn't match pod topology spread constraints (missing required label). | 3 unhelpful."
  spread-over-too-few-domains:
    steps:
      - {pod: p1, labels: {app: web}, at: a}
      - {pod: p2, labels: {app: web}, at: c}
      - pod: p3
        labels: {app: web}
        spec: {topologySpreadConstraints: [{labelSelector: *web, topologyKey: zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, minDomains: 3}]}
        is: "3 node(s) didn't match pod topology spread constraints. | 3 no victims."
  spread-policies:
    nodes: {c: *tainted}
    steps:
      - {pod: p1, labels: {app: web}, at: a}
      - {pod: p2, labels: {app: web}, spec: *even, is: "1 node(s) had untolerated taint(s), 2 node(s) didn't match pod topology spread constraints. | 1 unhelpful, 2 no victims."}
      - {pod: p3, labels: {app: web}, spec: {topologySpreadConstraints: [*spread], nodeSelector: {zone: one}}, is: a or b}
      - pod: p4
        labels: {app: web}
        spec: {topologySpreadConstraints: [{labelSelector: *web, topologyKey: zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor}]}
        is: a or b
  preferred-spread:
    steps:
      - {pod: p1, labels: {app: web}, at: a}
      - {pod: load, cpu: "2", at: c}
      - {pod: p2, spec: {topologySpreadConstraints: [{labelSelector: *web, topologyKey: zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]}, is: c}
  preemption:
    steps:
      - {pod: p1, cpu: "4", at: a, spec: &middle {priorityClassName: middle}}
      - {pod: p2, cpu: "2", at: b, spec: *middle}
      - {pod: p3, cpu: "2", at: b}
      - {pod: p4, cpu: "4", at: c, spec: &high {priorityClassName: high}}
      - {pod: p5, cpu: "2", spec: *high, is: nominated b}
      - {then: p3, is: PreemptionByScheduler}
      - {then: p2, is: b}
      - {pod: p6, cpu: "2", is: "3 Insufficient cpu. | 3 no victims."}
      - {remove: p3, then: p5, is: b}
  preemption-of-the-fewest:
    steps:
      - {pod: p1, cpu: "2", at: a}
      - {pod: p2, cpu: "2", at: a}
      - {pod: p3, cpu: "4", at: b, spec: *middle}
      - {pod: p4, cpu: "4", at: c}
      - {pod: p5, cpu: "3", spec: *high, is: nominated c}
  preemption-that-cannot-help:
    steps:
      - {pod: p1, cpu: "3", at: a, spec: *high}
      - {pod: p2, cpu: "1", at: a}
      - {pod: p3, cpu: "4", at: b, spec: *middle}
      - {pod: p4, cpu: "4", at: c, spec: *middle}
      - {pod: p5, cpu: "2", spec: *middle, is: "3 Insufficient cpu. | 1 Insufficient cpu, 2 no victims."}
      - {pod: p6, cpu: "2", spec: {priorityClassName: polite}, is: "3 Insufficient cpu. | not eligible due to preemptionPolicy=Never."}
  preemption-for-anti-affinity:
    steps:
      - {pod: p1, labels: {app: web}, at: a, spec: *high}
      - {pod: p2, labels: {app: web}, at: b}
      - {pod: p3, at: b}
      - {pod: p4, labels: {app: web}, at: c, spec: *high}
      - {pod: p5, spec: {priorityClassName: high, affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [*web-host]}}}, is: nominated b}
      - {then: p2, is: PreemptionByScheduler}
      - {then: p3, is: b}
  preemption-with-a-budget:
    before:
      - {POST: /apis/policy/v1/namespaces/NS/poddisruptionbudgets, body: {metadata: {name: web}, spec: {minAvailable: 2, selector: *web}}}
    steps:
      - {pod: p1, labels: {app: web}, cpu: "4", at: a}
      - {pod: p2, cpu: "4", at: b, spec: *middle}
      - {pod: p3, labels: {app: web}, cpu: "4", at: c}
      - {pod: p4, cpu: "1", spec: *high, is: nominated b}
  immediate-claim:
    steps:
      - {pod: p, spec: *claimed, is: 'persistentvolumeclaim "data" not found.'}
      - {POST: ~/persistentvolumeclaims, body: *claim, then: p, is: pod has unbound immediate PersistentVolumeClaims.}
      - {POST: /api/v1/persistentvolumes, body: *volume}
      - {PATCH: ~/persistentvolumeclaims/data, body: *bound, then: p, is: b}
      - pod: q
        spec: {nodeSelector: *in-two, volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}
        is: "1 node(s) didn't match PersistentVolume's node affinity, 2 node(s) didn't match Pod's node affinity/selector. | 3 unhelpful."
  ephemeral-claim:
    steps:
      - pod: p
        spec: {volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: *size}}}}]}
        is: 'waiting for ephemeral volume controller to create the persistentvolumeclaim "p-v".'
  claim-of-one-pod:
    before:
      - {POST: /api/v1/persistentvolumes, body: *volume}
      - {POST: ~/persistentvolumeclaims, body: {metadata: {name: data}, spec: {accessModes: [ReadWriteOncePod], resources: *size}}}
      - {PATCH: ~/persistentvolumeclaims/data, body: *bound}
    steps:
      - {pod: p, spec: *claimed, is: b}
      - {pod: q, spec: *claimed, is: "3 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod. | 3 no victims."}
      - {remove: p, then: q, is: b}
  provisioning-for-the-first-consumer:
    before:
      - POST: *classes
        body: {metadata: {name: NS}, provisioner: example.com/disks, volumeBindingMode: WaitForFirstConsumer, allowedTopologies: [{matchLabelExpressions: [{key: cores, values: ["8"]}]}]}
      - {POST: ~/persistentvolumeclaims, body: *claim}
    steps:
      - {pod: p, spec: *claimed}
      - {GET: ~/persistentvolumeclaims/data, field: /metadata/annotations/volume.kubernetes.io~1selected-node, is: b}
      - {GET: ~/pods/p, field: /spec/nodeName, is: ""}
      - {POST: /api/v1/persistentvolumes, body: *volume}
      - {PATCH: ~/persistentvolumeclaims/data, body: *bound, then: p, is: b}
  local-volume-for-the-first-consumer:
    before:
      - {POST: *classes, body: {metadata: {name: NS}, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer}}
      - {POST: ~/persistentvolumeclaims, body: *claim}
    steps:
      - {pod: p, spec: *claimed, is: "3 node(s) didn't find available persistent volumes to bind. | 3 unhelpful."}
      - {POST: /api/v1/persistentvolumes, body: *volume}
      - {PATCH: /api/v1/persistentvolumes/NS/status, body: {status: {phase: Available}}}
      - {GET: /api/v1/persistentvolumes/NS, field: /spec/claimRef/name, is: data}
      - {PATCH: ~/persistentvolumeclaims/data, body: *bound, then: p, is: b}
