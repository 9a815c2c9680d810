{{- define "angarium.labels" -}}
app.kubernetes.io/name: angarium
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Not empty if the nodes replicate the store themselves. */}}
{{- define "angarium.isCluster" -}}
{{- if and (gt (int .Values.nodes) 1) (not .Values.postgres.url) }}true{{ end }}
{{- end }}

{{- define "angarium.config" -}}
[server]
hostname = {{ required "hostname is required" .Values.hostname | quote }}
# Below the root of the volume, which may contain lost+found.
data = "/var/lib/angarium/data"

[http]
bind = ["0.0.0.0:9090"{{ if .Values.ipv6 }}, "[::]:9090"{{ end }}]

# Only used once this node is a member of a cluster.
[cluster]
bind = "0.0.0.0:2480"
{{- with .Values.postgres.url }}

[store]
postgres = {{ quote . }}
{{- end }}
{{- range $name, $url := .Values.postgres.shards }}

[shards.{{ $name }}]
postgres = {{ quote $url }}
{{- end }}
{{ if .Values.tls.secretName }}
[tls]
certificate = "/run/secrets/tls/tls.crt"
key = "/run/secrets/tls/tls.key"
{{- else }}
[acme]
enabled = true
contact = {{ required "tls.acmeContact or tls.secretName is required" .Values.tls.acmeContact | quote }}
{{- end }}
{{- range $name, $listener := .Values.listeners }}

[listeners.{{ $name }}]
bind = ["0.0.0.0:{{ $listener.port }}"{{ if $.Values.ipv6 }}, "[::]:{{ $listener.port }}"{{ end }}]
{{- range $key, $value := omit $listener "port" }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- with .Values.config }}

{{ . }}
{{- end }}
{{- end }}
