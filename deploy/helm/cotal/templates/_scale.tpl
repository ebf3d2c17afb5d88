{{/*
Takes (list $ COMPONENT), and returns a JSON list of the daemon's Deployments, each with `replicas`. The first serves
every space. Each further one has a `space`, and adds the instances that `instances` asks for.
*/}}
{{- define "cotal.deployments" -}}
{{- $values := (first .).Values }}
{{- $name := last . }}
{{- $shared := dict "replicas" (get $values.daemons $name).replicas }}
{{- $all := list $shared }}
{{- range $space, $counts := $values.instances }}
{{- $wanted := get ($counts | default dict) $name | int }}
{{- if gt $wanted (int $shared.replicas) }}
{{- if has $name (list "auth-edge" "serving" "a2a") }}
{{- /* One Service carries the requests of every space, so each of its pods must serve them all. */}}
{{- $_ := set $shared "replicas" $wanted }}
{{- else }}
{{- $all = append $all (dict "space" $space "replicas" (sub $wanted $shared.replicas)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}
