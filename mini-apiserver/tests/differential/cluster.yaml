apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: {app: shop}
  annotations: {example.com/note: any text}
  finalizers: [example.com/keep]
spec: {finalizers: [example.com/keep]}
status:
  phase: Active
  conditions: [{type: NamespaceContentRemaining, status: "False"}]
---
apiVersion: v1
kind: Node
metadata: {name: worker}
spec:
  podCIDR: 10.1.0.0/24
  podCIDRs: [10.1.0.0/24, "fd00::/64"]
  providerID: kind://worker
  taints: [{key: example.com/gpu, value: big, effect: NoSchedule}]
status:
  capacity: {cpu: "4", pods: "110"}
  addresses: [{type: InternalIP, address: 10.0.0.1}]
  conditions: [{type: Ready, status: "True"}]
  nodeInfo: {kubeletVersion: v1.35.0}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: web, uid: "1", controller: true}]
data: {app.yaml: "a: 1"}
binaryData: {logo.png: AAEC}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: locked}
immutable: true
data: {key: value}
---
apiVersion: v1
kind: Secret
metadata: {name: opaque}
immutable: true
data: {password: c2VjcmV0}
stringData: {user: admin}
---
apiVersion: v1
kind: Secret
metadata: {name: tls}
type: kubernetes.io/tls
data: {tls.crt: YQ==, tls.key: Yg==}
---
apiVersion: v1
kind: Secret
metadata: {name: registry}
type: kubernetes.io/dockerconfigjson
data: {.dockerconfigjson: e30=}
---
apiVersion: v1
kind: Secret
metadata: {name: login}
type: kubernetes.io/basic-auth
data: {username: YQ==}
---
apiVersion: v1
kind: Secret
metadata: {name: ssh}
type: kubernetes.io/ssh-auth
data: {ssh-privatekey: YQ==}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: builder}
secrets: [{name: opaque, kind: Secret}]
imagePullSecrets: [{name: registry}]
automountServiceAccountToken: false
---
apiVersion: v1
kind: Event
metadata: {name: older}
involvedObject: {kind: Pod, namespace: default, name: web}
reason: Started
message: It runs
type: Normal
count: 1
source: {component: kubelet}
firstTimestamp: "2020-01-01T00:00:00Z"
---
apiVersion: v1
kind: Event
metadata: {name: timed}
involvedObject: {kind: Node, name: worker}
eventTime: "2020-01-01T00:00:00.000000Z"
reportingComponent: example.com/agent
reportingInstance: agent-1
action: Start
reason: Starting
type: Warning
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: newer}
regarding: {kind: Pod, namespace: default, name: web}
eventTime: "2020-01-01T00:00:00.000000Z"
series: {count: 2, lastObservedTime: "2020-01-01T00:00:01.000000Z"}
reportingController: example.com/agent
reportingInstance: agent-1
action: Start
reason: Started
note: It runs
type: Normal
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: leader}
spec: {holderIdentity: a, leaseDurationSeconds: 15, leaseTransitions: 1, renewTime: "2020-01-01T00:00:00.000000Z"}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: high}
value: 1000
preemptionPolicy: Never
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: sandbox}
handler: runsc
overhead: {podFixed: {cpu: 100m}}
scheduling:
  nodeSelector: {sandbox: "true"}
  tolerations: [{key: sandbox, operator: Exists}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader}
rules: [{apiGroups: [""], resources: [pods], resourceNames: [web], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "example:prober"}
rules: [{nonResourceURLs: [/healthz], verbs: [get]}]
aggregationRule: {clusterRoleSelectors: [{matchLabels: {prober: "true"}}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
subjects: [{kind: ServiceAccount, name: builder}, {kind: User, name: Ada}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: prober}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "example:prober"}
subjects:
- {kind: ServiceAccount, name: builder, namespace: default}
- {kind: Group, name: probers, apiGroup: rbac.authorization.k8s.io}
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: client}
spec:
  signerName: example.com/signer
  usages: [client auth, digital signature]
  expirationSeconds: 3600
  request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlITU1IUUNBUUF3RWpFUU1BNEdBMVVFQXd3SFpYaGhiWEJzWlRCWk1CTUdCeXFHU000OUFnRUdDQ3FHU000OQpBd0VIQTBJQUJLZHRMek1vdHhUY2dYYzhxb21Nb1hpcGNGM1BUMC8vdjM4N29ucmNabXFndFlZbC9uVFAvWW5WCitMazBpVzA3UFhSbnRpSWVwajdtTEMvRkE3ZXdXcU9nQURBS0JnZ3Foa2pPUFFRREFnTklBREJGQWlFQXhodzEKRkZSYVdaWkpvcHhteDlEZms4S3RudmVCTWV0SENCbkxXWjlYQ0JvQ0lBS1RHZUpMZjIyQUJCQWdaeUYralN3OApQWmtQRnNrQk91L2NibFUydWhnZQotLS0tLUVORCBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0K
status: {conditions: [{type: Checked, status: "True", reason: Seen}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: checks}
webhooks:
- name: check.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 5
  clientConfig: {service: {namespace: default, name: hooks, path: /check, port: 8443}}
  rules: [{operations: [CREATE], apiGroups: [example.com], apiVersions: [v1], resources: [birds], scope: Namespaced}]
  namespaceSelector: {matchExpressions: [{key: team, operator: In, values: [a]}]}
  matchConditions: [{name: always, expression: "true"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: changes}
webhooks:
- name: change.example.com
  admissionReviewVersions: [v1, v1beta1]
  sideEffects: NoneOnDryRun
  matchPolicy: Exact
  reinvocationPolicy: IfNeeded
  clientConfig: {url: "https://127.0.0.1:1/change"}
  rules: [{operations: ["*"], apiGroups: [example.com], apiVersions: ["*"], resources: ["*", birds/status]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: birds}
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: example.com/v1, kind: Nest}
  matchConstraints:
    resourceRules: [{operations: [UPDATE], apiGroups: [example.com], apiVersions: [v1], resources: [birds], resourceNames: [tit]}]
  variables: [{name: size, expression: "1"}]
  validations: [{expression: "true", message: too large, reason: Forbidden}]
  auditAnnotations: [{key: size, valueExpression: "'large'"}]
status:
  conditions: [{type: Ready, status: "True", reason: Checked, message: "", lastTransitionTime: "2020-01-01T00:00:00Z"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: birds}
spec:
  policyName: birds
  paramRef: {name: limits, namespace: default, parameterNotFoundAction: Deny}
  validationActions: [Deny, Audit]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: trees.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Tree, plural: trees, shortNames: [tr], categories: [plants]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns: [{name: Age, type: date, jsonPath: .metadata.creationTimestamp}]
    schema: {openAPIV3Schema: {type: object}}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.metrics.example.com}
spec:
  group: metrics.example.com
  version: v1
  groupPriorityMinimum: 100
  versionPriority: 100
  insecureSkipTLSVerify: true
  service: {namespace: default, name: absent, port: 443}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: batch}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 10
    lendablePercent: 50
    limitResponse: {type: Queue, queuing: {queues: 16, handSize: 4, queueLengthLimit: 50}}
status: {conditions: [{type: Used, status: "False"}]}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: batch}
spec:
  priorityLevelConfiguration: {name: batch}
  matchingPrecedence: 9000
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects:
    - {kind: User, user: {name: batch}}
    - {kind: ServiceAccount, serviceAccount: {namespace: default, name: builder}}
    resourceRules: [{verbs: [list], apiGroups: [""], resources: [pods], namespaces: [default]}]
    nonResourceRules: [{verbs: ["*"], nonResourceURLs: [/metrics/*]}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu}
spec:
  selectors: [{cel: {expression: "true"}}]
  config: [{opaque: {driver: gpu.example.com, parameters: {mode: fast}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: gpu}
spec:
  devices:
    requests:
    - {name: one, exactly: {deviceClassName: gpu, allocationMode: ExactCount, count: 2}}
    - {name: any, firstAvailable: [{name: all, deviceClassName: gpu, allocationMode: All}]}
    constraints: [{requests: [one], matchAttribute: example.com/numa}]
status:
  allocation: {devices: {results: [{request: one, driver: gpu.example.com, pool: worker, device: gpu-0}]}}
  reservedFor: [{resource: pods, name: web, uid: "1"}]
  devices: [{driver: gpu.example.com, pool: worker, device: gpu-0, networkData: {ips: [10.0.0.5/24]}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu}
spec:
  metadata: {labels: {app: web}}
  spec: {devices: {requests: [{name: one, exactly: {deviceClassName: gpu}}]}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: worker}
spec:
  driver: gpu.example.com
  nodeName: worker
  pool: {name: worker, generation: 1, resourceSliceCount: 1}
  devices:
  - name: gpu-0
    attributes: {model: {string: big}, example.com/driver: {version: 1.2.3}}
    capacity: {memory: {value: 8Gi}}
