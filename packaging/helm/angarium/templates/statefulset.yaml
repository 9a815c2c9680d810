{{- if not (or .Values.postgres.url (has (toString .Values.nodes) (list "1" "3"))) }}{{ fail "nodes must be 1 or 3, unless postgres.url is set" }}{{ end }}
{{- if and .Values.postgres.shards (not .Values.postgres.url) }}{{ fail "postgres.shards needs postgres.url" }}{{ end }}
{{- $isCluster := include "angarium.isCluster" . }}
{{- $env := .Values.env }}
{{- if .Values.postgres.url }}
{{- $ip := dict "name" "POD_IP" "valueFrom" (dict "fieldRef" (dict "fieldPath" "status.podIP")) }}
{{- $env = concat (list $ip (dict "name" "ANGARIUM__CLUSTER__ADDRESS" "value" "$(POD_IP):2480")) $env }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "angarium.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-pods
  replicas: {{ .Values.nodes }}
  # No member is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "angarium.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "angarium.labels" . | nindent 8 }}
      annotations: {{ merge (dict "checksum/config" (include "angarium.config" . | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      automountServiceAccountToken: {{ not (empty .Values.serviceAccountName) }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # A Service called smtp would set SMTP_PORT, which is a setting.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if $isCluster }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "angarium.labels" . | nindent 18 }}
      {{- else if .Values.postgres.url }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "angarium.labels" . | nindent 14 }}
      {{- end }}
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
          image: {{ required "image.repository is required" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          env: {{ toJson $env }}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: metrics, containerPort: 9090 }
          startupProbe:
            {{- if $isCluster }}
            # A node that has not joined must get no clients: it would refuse all recipients permanently. A week also suffices to copy a store.
            exec: { command: [angarium, cluster, status] }
            timeoutSeconds: 10
            failureThreshold: 120960
            {{- else }}
            httpGet: { path: /startupz, port: metrics }
            failureThreshold: 120
            {{- end }}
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
            {{- if .Values.tls.secretName }}
            - { name: tls, mountPath: /run/secrets/tls, readOnly: true }
            {{- end }}
            {{- if .Values.secretName }}
            - { name: secrets, mountPath: /run/secrets/angarium, readOnly: true }
            {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ .Release.Name }} } }
        {{- with .Values.tls.secretName }}
        - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 288 } } # 0440
        {{- end }}
        {{- with .Values.secretName }}
        - { name: secrets, secret: { secretName: {{ quote . }}, defaultMode: 288 } } # 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
{{- if gt (int .Values.nodes) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "angarium.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "angarium.labels" . | nindent 6 }}
{{- end }}
