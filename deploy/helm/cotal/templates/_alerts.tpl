{{/* Takes a Kubernetes quantity, and returns its number of bytes. */}}
{{- define "cotal.bytes" -}}
{{- $unit := regexFind "[a-zA-Z]*$" (toString .) }}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $factor := get $factors $unit | required (printf "cannot read the size %v: use a unit such as Mi or Gi" .) }}
{{- mulf (trimSuffix $unit (toString .)) $factor | int64 }}
{{- end }}

{{/* The expressions that replace those which need Compose's proxy, by alert. An empty one removes its alert. */}}
{{- define "cotal.kubernetesAlerts" -}}
{{- $release := .Release.Name }}
{{- $namespace := printf "namespace=%q" .Release.Namespace }}
{{- $spaces := printf `{%s,service="%s-pods",__name__=~"cotal_[a-z0-9]+_check_state",check=~"loop:space:.+"` $namespace $release }}

{{- $tooFew := list }}
{{- range $name, $daemon := .Values.daemons }}
{{- if gt (int $daemon.replicas) 1 }}
{{- $tooFew = append $tooFew (printf "count by (job, check) (%s,job=%q}) < %d" $spaces $name (int $daemon.replicas)) }}
{{- end }}
{{- end }}
{{- range $space, $counts := .Values.instances }}
{{- range $name, $count := $counts }}
{{- $tooFew = append $tooFew (printf `count by (job, check) (%s,job=%q,check="loop:space:%s"}) < %d` $spaces $name $space (int $count)) }}
{{- end }}
{{- end }}
CotalInstanceLost: |-
  {{- with $tooFew }}
  max by (job, space) (label_replace({{ join " or " . }}, "space", "$1", "check", "loop:space:(.+)"))
  {{- end }}

{{- /* The last line skips the first start and a restore, when no daemon serves a space yet. */}}
CotalServiceDown: |-
  (
    max by (job) (label_replace(kube_statefulset_status_replicas_ready{ {{- $namespace }},statefulset="{{ $release }}-trust"}, "job", "trust", "", ""))
    or max by (job) (label_replace(kube_deployment_status_replicas_available{ {{- $namespace }},deployment="{{ $release }}-console"}, "job", "console", "", ""))
  ) == 0
  and on () {{ $spaces }}}

{{/* Kubernetes has no source for this. Use the alerts of what issues the certificate. */}}
CotalBrokerCertificateEnds: ""
CotalA2aCertificateEnds: ""

{{/* Only deploy/backup records its backups. */}}
CotalBackupOld: ""

{{- /* For nats-server, GB means GiB. */}}
{{- $store := include "cotal.bytes" (.Values.broker.maxFileStore | replace "B" "i") }}
{{- $claims := printf `{%s,persistentvolumeclaim=~"data-%s-broker-[0-9]"}` $namespace $release }}
CotalBrokerDisk: |-
  max by (server) (label_replace(
    kubelet_volume_stats_used_bytes{{ $claims }}
      / clamp_max(kubelet_volume_stats_used_bytes{{ $claims }} + kubelet_volume_stats_available_bytes{{ $claims }}, {{ $store }}),
    "server", "$1", "persistentvolumeclaim", "data-(.+)"
  )) >= 0.8

{{- /* Not the working set, which includes the page cache of the broker's files. */}}
CotalBrokerMemory: |-
  {{- with ((.Values.broker.resources).limits).memory }}
  max by (server) (label_replace(
    container_memory_rss{ {{- $namespace }},pod=~"{{ $release }}-broker-[0-9]",container="broker"}, "server", "$1", "pod", "(.+)"
  )) / {{ include "cotal.bytes" . }} >= 0.8
  {{- end }}
{{- end }}
