# A three-node cluster. README.md explains the required secrets and how to connect.
apiVersion: v1
kind: Service
metadata:
  name: logloom
  labels: { app: logloom }
spec:
  selector: { app: logloom }
  ports:
    - { name: client, port: 5640 }
---
# A headless Service gives each node a stable DNS name, such as logloom-0.logloom-nodes.
apiVersion: v1
kind: Service
metadata:
  name: logloom-nodes
  labels: { app: logloom }
spec:
  clusterIP: None
  # Nodes must resolve each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: logloom }
  ports:
    - { name: client, port: 5640 }
    - { name: node, port: 5740 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: logloom
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: logloom }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: logloom
spec:
  serviceName: logloom-nodes
  replicas: 3
  # A node is ready only with a quorum, so an ordered start would deadlock.
  podManagementPolicy: Parallel
  # Allows time for repair before a rolling update stops the next node. Ignored with Parallel before Kubernetes 1.34.
  minReadySeconds: 30
  selector:
    matchLabels: { app: logloom }
  template:
    metadata:
      labels: { app: logloom }
    spec:
      automountServiceAccountToken: false
      # Service links would set LOGLOOM_PORT, which is a broker setting.
      enableServiceLinks: false
      # Longer than preStop and the broker's drainMs, 10 s.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: logloom }
      containers:
        - name: logloom
          image: logloom:latest
          args:
            - start
            - --data=/data/logloom
            - --history-ms=24h
            - --host=0.0.0.0
            - --advertised-url=wss://$(POD_NAME).logloom-nodes.$(NAMESPACE).svc:5640
            # For Kafka clients outside the cluster: README.md forwards a local port to each pod.
            - --kafka-port=9092
            - --kafka-advertised-address=localhost:1909$(POD_INDEX)
            - --node=$(POD_NAME)
            - --peer-host=0.0.0.0
            - >-
              --peers=logloom-0=ws://logloom-0.logloom-nodes:5740,
              logloom-1=ws://logloom-1.logloom-nodes:5740,
              logloom-2=ws://logloom-2.logloom-nodes:5740
            - --cluster-secret-file=/secrets/cluster/secret
            - --authentication=required
            - --admin-token-file=/secrets/cluster/admin-token
            - --tls-cert-file=/secrets/tls/tls.crt
            - --tls-key-file=/secrets/tls/tls.key
            - --allowed-hosts=*
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: client, containerPort: 5640 }
            - { name: kafka, containerPort: 9092 }
            - { name: node, containerPort: 5740 }
          # A node does not listen until it has a quorum, and a restart would not help.
          startupProbe:
            httpGet: { path: /ready, port: client, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 720
          readinessProbe:
            httpGet: { path: /ready, port: client, scheme: HTTPS }
            # Paces a rolling update where minReadySeconds is ignored. From Kubernetes 1.34 on, you can remove it.
            initialDelaySeconds: 30
            periodSeconds: 5
            timeoutSeconds: 5
          # Not /health: it fails on a full disk, which a restart does not fix.
          livenessProbe:
            httpGet: { path: /, port: client, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # Services keep sending connections for a moment after the pod begins to terminate.
          lifecycle:
            preStop:
              exec: { command: [sleep, '5'] }
          resources:
            requests: { cpu: '1', memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: cluster, mountPath: /secrets/cluster, readOnly: true }
            - { name: tls, mountPath: /secrets/tls, readOnly: true }
      volumes:
        # For the temporary files of a dry run, and of commands that `kubectl exec` runs.
        - name: tmp
          emptyDir: {}
        - name: cluster
          secret: { secretName: logloom-cluster, defaultMode: 0400 }
        - name: tls
          secret: { secretName: logloom-tls, defaultMode: 0400 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
