apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "angarium.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  # Otherwise all clients have the addresses of Kubernetes nodes: SPF fails, and a ban or a trusted network applies to everybody.
  externalTrafficPolicy: Local
  {{- if .Values.ipv6 }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {{- include "angarium.labels" . | nindent 4 }}
  ports:
    {{- range $name, $listener := .Values.listeners }}
    - { name: {{ $name }}, port: {{ $listener.port }} }
    {{- end }}
---
# For the StatefulSet and for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-pods
  labels: {{- include "angarium.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "angarium.labels" . | nindent 4 }}
  ports:
    - { name: metrics, port: 9090 }
{{- if include "angarium.isCluster" . }}
{{- range until (int .Values.nodes) }}
---
# Members know each other by IP addresses that must never change, so this Service stays like the volume.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ . }}
  labels: {{- include "angarium.labels" $ | nindent 4 }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  ipFamilies: [IPv4]
  # A node becomes ready only after it has reached the others.
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ . }} }
  ports:
    - { name: cluster, port: 2480 }
{{- end }}
{{- end }}
