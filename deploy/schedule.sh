# shellcheck shell=sh
# The schedule of deploy/backup: one line in the user's crontab, and the age at which a backup is overdue. It needs common.sh.
MAX_AGE=COTAL_BACKUP_MAX_AGE_HOURS
# Identifies this checkout's line.
CRON_COMMAND="cd '$PWD' && deploy/backup --keep"

# Usage: require_cron DIRECTORY
require_cron() {
  instead="run deploy/backup --keep N from another scheduler, and set $MAX_AGE in .env"
  command -v crontab >/dev/null || fail "cron is not installed; install it, or $instead"
  case $PWD$1 in *[%\'\\]* | *[[:cntrl:]]*) fail "cron cannot use a path with %, a quote or a backslash; $instead" ;; esac
}

# Usage: set_cron_line [LINE]
set_cron_line() {
  # A crontab that exists but cannot be read must not be replaced.
  if ! current=$(crontab -l 2>/dev/null); then
    LC_ALL=C crontab -l 2>&1 | grep -qiE 'no crontab|no such file' || fail "cannot read your crontab; try crontab -l"
  fi
  {
    [ -z "$current" ] || printf '%s\n' "$current" | grep -vF "$CRON_COMMAND" || true
    [ $# = 0 ] || printf '%s\n' "$1"
  } | crontab -
}

# Usage: set_max_age [HOURS]
set_max_age() {
  touch .env
  mkdir -p .cotal
  cp -p .env .cotal/env.new
  awk "!/^(export )?$MAX_AGE=/" .env >.cotal/env.new
  [ $# = 0 ] || echo "$MAX_AGE=$1" >>.cotal/env.new
  mv .cotal/env.new "$(readlink -f .env)"
  unset $MAX_AGE
  [ -z "$(docker compose ps --quiet proxy)" ] || quietly up --detach --wait --no-build proxy
}

# Usage: begin_schedule hourly|daily|weekly KEEP PARENT
begin_schedule() {
  case $1 in
    hourly) times='17 * * * *' hours=3 ;;
    daily) times='17 3 * * *' hours=26 ;;
    weekly) times='17 3 * * 0' hours=170 ;;
  esac
  # The alert comes first, so that it reports a schedule that could not be stored.
  set_max_age "$hours"
  search_path="export PATH='$(dirname "$(command -v docker)")':\"\$PATH\""
  set_cron_line "$times $search_path; $CRON_COMMAND $2 '$3' >.cotal/backup.log 2>&1"
  echo "Your crontab now has a backup $1, and $2 are kept. An alert fires if the newest is over $hours hours old."
  [ -n "$(services alertmanager)" ] ||
    echo "This deployment has no Alertmanager to send it to you. See docs/operate/monitoring.md#receive-alerts."
}

end_schedule() {
  set_cron_line
  set_max_age
  echo "Backups are no longer scheduled. None was deleted."
}
