# Three brokers without volumes: an S3 bucket holds all data. README.md explains the role and the secrets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: logloom
  annotations:
    # With EKS Pod Identity, remove this and create an association for this service account.
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/logloom
---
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
kind: Deployment
metadata:
  name: logloom
spec:
  # Any number works, because there is no quorum.
  replicas: 3
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: logloom }
  template:
    metadata:
      labels: { app: logloom }
    spec:
      serviceAccountName: logloom
      # EKS mounts a separate token for the role.
      automountServiceAccountToken: false
      # Service links would set LOGLOOM_PORT, which is a broker setting.
      enableServiceLinks: false
      # Longer than preStop and the broker's drainMs, 10 s, plus its last checkpoint.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: logloom }
      containers:
        - name: logloom
          image: logloom:latest
          args:
            - start
            - --storage=s3://my-bucket/logloom?region=$(AWS_REGION)
            - --data=/data/logloom
            - --history-ms=24h
            - --host=0.0.0.0
            - --advertised-url=wss://logloom.$(NAMESPACE).svc:5640
            - --node=$(POD_NAME)
            - --peer-url=ws://$(POD_IP):5740
            - --cluster-secret-file=/secrets/cluster/secret
            - --authentication=required
            - --admin-token-file=/secrets/cluster/admin-token
            - --tls-cert-file=/secrets/tls/tls.crt
            - --tls-key-file=/secrets/tls/tls.key
            - --allowed-hosts=*
          env:
            - name: AWS_REGION
              value: eu-central-1
            # Without the service account's role, fail instead of using the machine's.
            - name: AWS_EC2_METADATA_DISABLED
              value: 'true'
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: client, containerPort: 5640 }
            - { name: node, containerPort: 5740 }
          # A broker does not listen until it has loaded a checkpoint and replayed the log after it.
          startupProbe:
            httpGet: { path: /ready, port: client, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 900
          readinessProbe:
            httpGet: { path: /ready, port: client, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          # Not /health: it fails while the bucket is unreachable, which a restart does not fix.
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
            requests: { cpu: '1', memory: 2Gi, ephemeral-storage: 20Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: cache, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: cluster, mountPath: /secrets/cluster, readOnly: true }
            - { name: tls, mountPath: /secrets/tls, readOnly: true }
      volumes:
        - name: cache
          emptyDir: { sizeLimit: 20Gi }
        # For the temporary files of a dry run, and of commands that `kubectl exec` runs.
        - name: tmp
          emptyDir: {}
        - name: cluster
          secret: { secretName: logloom-cluster, defaultMode: 0400 }
        - name: tls
          secret: { secretName: logloom-tls, defaultMode: 0400 }
