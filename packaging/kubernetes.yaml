---
# Source: angarium/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: angarium
  labels:
    app.kubernetes.io/name: angarium
    app.kubernetes.io/instance: angarium
data:
  angarium.toml: |
    [server]
    hostname = "mail.example.org"
    # Below the root of the volume, which may contain lost+found.
    data = "/var/lib/angarium/data"
    
    [http]
    bind = ["0.0.0.0:9090"]
    
    # Only used once this node is a member of a cluster.
    [cluster]
    bind = "0.0.0.0:2480"
    
    [acme]
    enabled = true
    contact = "postmaster@example.org"
    
    [listeners.imaps]
    bind = ["0.0.0.0:993"]
    protocol = "imap"
    tls = "implicit"
    
    [listeners.mx]
    bind = ["0.0.0.0:25"]
    protocol = "smtp"
    
    [listeners.submission]
    bind = ["0.0.0.0:587"]
    protocol = "submission"
    
    [listeners.submissions]
    bind = ["0.0.0.0:465"]
    protocol = "submission"
    tls = "implicit"
    
    [listeners.web]
    bind = ["0.0.0.0:443"]
    protocol = "web"

---
# Source: angarium/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: angarium
  labels:
    app.kubernetes.io/name: angarium
    app.kubernetes.io/instance: angarium
  annotations: {}
spec:
  type: LoadBalancer
  # Otherwise all clients have the addresses of Kubernetes nodes: SPF fails, and a ban or a trusted network applies to everybody.
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: angarium
    app.kubernetes.io/instance: angarium
  ports:
    - { name: imaps, port: 993 }
    - { name: mx, port: 25 }
    - { name: submission, port: 587 }
    - { name: submissions, port: 465 }
    - { name: web, port: 443 }
---
# Source: angarium/templates/services.yaml
# For the StatefulSet and for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: angarium-pods
  labels:
    app.kubernetes.io/name: angarium
    app.kubernetes.io/instance: angarium
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: angarium
    app.kubernetes.io/instance: angarium
  ports:
    - { name: metrics, port: 9090 }

---
# Source: angarium/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: angarium
  labels:
    app.kubernetes.io/name: angarium
    app.kubernetes.io/instance: angarium
spec:
  serviceName: angarium-pods
  replicas: 1
  # No member is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: angarium
      app.kubernetes.io/instance: angarium
  template:
    metadata:
      labels:
        app.kubernetes.io/name: angarium
        app.kubernetes.io/instance: angarium
      annotations: {"checksum/config":"9f91f6dfd80da3ed04c42f9965fafdb168e697f3bf7f3bedad17121995ec579b"}
    spec:
      automountServiceAccountToken: false
      # A Service called smtp would set SMTP_PORT, which is a setting.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      imagePullSecrets: []
      nodeSelector: {}
      tolerations: []
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
        # The server tells mail programs the ports of its listeners, so they are the public ones.
        sysctls: [{ name: net.ipv4.ip_unprivileged_port_start, value: "0" }]
      containers:
        - name: angarium
          image: registry.example.org/angarium:1.2.0
          env: []
          resources: {"requests":{"cpu":"100m","memory":"256Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: metrics, containerPort: 9090 }
          startupProbe:
            httpGet: { path: /startupz, port: metrics }
            failureThreshold: 120
            periodSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - { name: data, mountPath: /var/lib/angarium }
            - { name: config, mountPath: /etc/angarium, readOnly: true }
      volumes:
        - { name: config, configMap: { name: angarium } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
