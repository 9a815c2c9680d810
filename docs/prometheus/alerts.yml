# Alerting rules for Prometheus 2.42 or later; see docs/operate/monitoring.md. The job that scrapes the nodes is called angarium.
# This file is generated: angarium alert rules --json | jq -j .prometheus > docs/prometheus/alerts.yml
groups:
  - name: angarium
    rules:
      - alert: AngariumDown
        expr: up{job="angarium"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The server does not answer", evidence: "angarium status"}
      - alert: AngariumQuorum
        expr: angarium_alerts_level{rule="quorum"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A node has no leader, and refuses mail", evidence: "angarium cluster status"}
      - alert: AngariumCluster
        expr: angarium_alerts_level{rule="cluster"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A node of the cluster is down, behind or damaged, or there are too few", evidence: "angarium cluster status"}
      - alert: AngariumDisk
        expr: angarium_alerts_level{rule="disk"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "The disk is nearly full", evidence: "angarium space"}
      - alert: AngariumStore
        expr: angarium_alerts_level{rule="store"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "The store is damaged or cannot be read", evidence: "angarium check store"}
      - alert: AngariumBucket
        expr: angarium_alerts_level{rule="bucket"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Object storage does not work", evidence: "angarium bucket status"}
      - alert: AngariumEncryption
        expr: angarium_alerts_level{rule="encryption"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "The master key is missing or wrong", evidence: "angarium encryption status"}
      - alert: AngariumParked
        expr: angarium_alerts_level{rule="parked"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An actor has crashed too often, and is not restarted", evidence: "angarium crash list"}
      - alert: AngariumScanner
        expr: angarium_alerts_level{rule="scanner"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A scanner has failed", evidence: "angarium actor /scanners/NAME"}
      - alert: AngariumSecret
        expr: angarium_alerts_level{rule="secret"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A secret cannot be read", evidence: "angarium secret list"}
      - alert: AngariumCertificate
        expr: angarium_alerts_level{rule="certificate"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A certificate expires soon, cannot be ordered, or is refused by clients", evidence: "angarium certificate list"}
      - alert: AngariumHeld
        expr: angarium_alerts_level{rule="held"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Mail is on hold", evidence: "angarium queue list --held"}
      - alert: AngariumPaused
        expr: angarium_alerts_level{rule="paused"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "No server of a domain can be reached", evidence: "angarium queue domains --paused"}
      - alert: AngariumWaiting
        expr: angarium_alerts_level{rule="waiting"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Mail has waited for more than an hour", evidence: "angarium queue why MESSAGE"}
      - alert: AngariumCrash
        expr: angarium_alerts_level{rule="crash"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An actor has crashed in the last 24 hours", evidence: "angarium crash show NUMBER"}
      - alert: AngariumBackup
        expr: angarium_alerts_level{rule="backup"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "The last backup has failed or is older than 8 days, or there is none", evidence: "angarium audit show RECEIPT"}
      - alert: AngariumTenant
        expr: angarium_alerts_level{rule="tenant"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A tenant has used 80 % of a limit", evidence: "angarium tenant show TENANT"}
      - alert: AngariumMailbox
        expr: angarium_alerts_level{rule="mailbox"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An account has used 90 % of its quota", evidence: "angarium account show ACCOUNT"}
      - alert: AngariumDns
        expr: angarium_alerts_level{rule="dns"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A DNS record of a domain is missing, or does not have its effect", evidence: "angarium domain check DOMAIN"}
      - alert: AngariumWebhook
        expr: angarium_alerts_level{rule="webhook"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A webhook is disabled, or its events are on hold", evidence: "angarium webhook show ID"}
      - alert: AngariumPendingDomain
        expr: angarium_alerts_level{rule="pending_domain"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A domain is not verified yet", evidence: "angarium domain pending"}
      - alert: AngariumNotify
        expr: angarium_alerts_level{rule="notify"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Alerts or the heartbeat cannot be sent", evidence: "angarium alert list"}
      - alert: AngariumDirectory
        expr: angarium_alerts_level{rule="directory"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An LDAP directory cannot be synchronised, or only in part", evidence: "angarium directory status"}
      - alert: AngariumScript
        expr: angarium_alerts_level{rule="script"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A Sieve script has failed in the last 24 hours", evidence: "angarium trail MESSAGE"}
      - alert: AngariumDnsList
        expr: angarium_alerts_level{rule="dns_list"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A DNS list fails its test entries", evidence: "angarium check routine"}
      - alert: AngariumNewRecipients
        expr: angarium_alerts_level{rule="new_recipients"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An account has written to too many new recipients, and may be stolen", evidence: "angarium queue list --why rate-limit"}
      - alert: AngariumMemory
        expr: angarium_alerts_level{rule="memory"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "The memory is nearly used up, and connections are refused", evidence: "angarium today"}
      - alert: AngariumPassword
        expr: angarium_alerts_level{rule="password"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An account has a placeholder as its password", evidence: "angarium today"}
      - alert: AngariumBlocked
        expr: angarium_alerts_level{rule="blocked"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A provider or a block list blocks an address of this server", evidence: "angarium today"}
      - alert: AngariumTlsReport
        expr: angarium_alerts_level{rule="tls_report"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Other servers report failures of TLS", evidence: "angarium tls reports DOMAIN"}
      - alert: AngariumDnsProvider
        expr: angarium_alerts_level{rule="dns_provider"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "DNS records cannot be changed at their provider", evidence: "angarium today"}
      - alert: AngariumEdge
        expr: angarium_alerts_level{rule="edge"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "An edge is not connected, or works only in part", evidence: "angarium edge list"}
      - alert: AngariumAuthentication
        expr: angarium_alerts_level{rule="authentication"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Other servers refuse mail for its SPF, DKIM or DMARC, or for the reverse name", evidence: "angarium today"}
      - alert: AngariumClock
        expr: angarium_alerts_level{rule="clock"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "The system clock has jumped", evidence: "angarium clock status"}
      - alert: AngariumAdoption
        expr: angarium_alerts_level{rule="adoption"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "A login or a recipient that worked before the adoption is refused", evidence: "angarium today"}
      - alert: AngariumRootMail
        expr: angarium_alerts_level{rule="root_mail"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: "{{ if gt $value 1.0 }}critical{{ else }}warning{{ end }}"}
        annotations: {summary: "Mail for root waits, because nobody is named to get it", evidence: "angarium today"}
