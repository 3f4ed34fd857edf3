# Three nodes:
#   kubectl create secret generic raftkv --from-literal=cluster=$(openssl rand -hex 32)
#   kubectl apply -f deploy/kubernetes.yaml
# Clients use raftkv:6379 (Redis) and raftkv:8080 (HTTP). Replace the image by yours.
apiVersion: v1
kind: Service
metadata:
  name: raftkv
spec:
  selector: { app: raftkv }
  ports:
    - { name: resp, port: 6379, targetPort: resp }
    - { name: http, port: 8080, targetPort: http }
---
# Its name has the addresses of all pods, and each pod is POD.raftkv-nodes. Nodes must find each other before they are ready.
# While no pod is ready, as with full disks, clients can still use raftkv-nodes:6379 and raftkv-nodes:8080.
apiVersion: v1
kind: Service
metadata:
  name: raftkv-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: raftkv }
  ports:
    - { name: peers, port: 7001, targetPort: peers }
---
# Evictions stop one node at a time, so that a majority always runs. A pod that has lost its volume counts as stopped
# until it has its replicas again. A rolling update ignores this budget: docs/guide/install.md has its steps.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftkv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: raftkv }
---
# Only nodes need the port between nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftkv
spec:
  podSelector:
    matchLabels: { app: raftkv }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: raftkv }
    - ports:
        - { port: resp }
        - { port: http }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftkv
spec:
  serviceName: raftkv-nodes
  # Scale here, not with kubectl scale: the next apply would undo that. docs/guide/install.md has the steps to lower the number.
  # Keep the default persistentVolumeClaimRetentionPolicy: the volumes bring back the data if pods were taken away too early.
  replicas: 3
  # The first three pods create the cluster once all of them are connected, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: raftkv }
  template:
    metadata:
      labels: { app: raftkv }
    spec:
      # Longer than --drain and the 15 s that a stop can take after it.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        fsGroup: 1654
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: raftkv }
      # Not a second constraint: the scheduler would ignore both on machines without a zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: raftkv }
      containers:
        - name: raftkv
          image: raftkv:latest
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          # The variables for the archive's object store.
          envFrom:
            - secretRef: { name: raftkv-archive, optional: true }
          args:
            - serve
            - --id=$(POD_NAME)
            - --data=/data
            - --join=dns:raftkv-nodes:7001
            - --cluster-secret=/etc/raftkv/cluster
            - --resp=*:6379
            - --http=*:8080
            # Without this flag, every pod of the Kubernetes cluster can read all keys and manage the nodes, and the nodes warn of that.
            # It is off, because applying this file also upgrades a running cluster, whose clients may have no access tokens yet.
            # For a new cluster, turn it on now. docs/guide/install.md has the steps.
            # - --require-token
            # After SIGTERM the node reports that it is not ready, gives its leaderships away and serves on for this time.
            # It does the same before it is removed.
            - --drain=10s
            # The cluster makes no backups without this flag. docs/guide/install.md has the steps.
            # - --archive=s3://BUCKET/PREFIX
          ports:
            - { name: peers, containerPort: 7001 }
            - { name: resp, containerPort: 6379 }
            - { name: http, containerPort: 8080 }
          # A node with data opens its HTTP port when it has read its log. Until then, this probe holds off the others.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 43200
          # Only says that the process runs: a node without a quorum must not be restarted.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
          # Not /servingz: updates and the disruption budget rely on this probe before they stop the next pod.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          resources:
            # The node derives its budget from the limit. The kubelet first evicts pods that use more than they request.
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /etc/raftkv, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: raftkv, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
