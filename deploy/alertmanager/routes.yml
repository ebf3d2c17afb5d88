# Alertmanager's configuration. start.sh appends the receivers of .env to the last entry.
route:
  receiver: operator
  group_by: [alertname]
  group_wait: 10s
  # Also the longest delay of a second daemon's alert, which joins the first one's group.
  group_interval: 10s
  repeat_interval: 4h

inhibit_rules:
  # The exceptions are the alerts that a broker outage does not cause.
  - source_matchers: ['alertname="CotalBrokerDown"']
    target_matchers:
      - 'alertname!~"CotalBroker(Down|Disk|Memory)|CotalDaemon(Down|Missing)|CotalServiceDown|CotalInstanceLost"'

receivers:
  - name: operator
