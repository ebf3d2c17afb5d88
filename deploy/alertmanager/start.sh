# Starts Alertmanager with the receivers of .env. Its configuration cannot refer to environment variables.
set -eu
umask 077

quoted() { printf "'%s'" "$(printf %s "$1" | sed "s/'/''/g")"; }

{
  cat /etc/alertmanager/routes.yml
  if [ -n "$COTAL_ALERT_WEBHOOK" ]; then
    printf '    webhook_configs: [{ url: %s }]\n' "$(quoted "$COTAL_ALERT_WEBHOOK")"
  fi
  if [ -n "$COTAL_ALERT_SLACK" ]; then
    printf '    slack_configs: [{ api_url: %s, send_resolved: true, text: %s }]\n' "$(quoted "$COTAL_ALERT_SLACK")" \
      '"{{ range .Alerts }}{{ .Status }}: {{ .Annotations.summary }}\n{{ end }}"'
  fi
} >/tmp/alertmanager.yml

if ! grep -q '^ *[a-z]*_configs:' /tmp/alertmanager.yml; then
  echo "Alerts have no receiver. Set COTAL_ALERT_WEBHOOK or COTAL_ALERT_SLACK in .env." >&2
  exit 1
fi
exec alertmanager --config.file=/tmp/alertmanager.yml --storage.path=/alertmanager --cluster.listen-address=
