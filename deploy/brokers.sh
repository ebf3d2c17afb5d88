# shellcheck shell=sh
# Prints the URLs at which the host reaches the brokers, separated by commas. It leaves out a broker of this machine that
# is stopped or publishes no port.
broker_urls() {
  settings=$(docker compose config spaces)
  for url in $(echo "$settings" | sed -n 's/^      COTAL_SERVERS: //p' | head -n 1 | tr , ' '); do
    address=${url#*://}
    case $address in
      broker:* | broker-[23]:*)
        docker compose port "${address%:*}" "${address#*:}" 2>/dev/null |
          sed -n "s/^0\.0\.0\.0:/127.0.0.1:/; /:[1-9][0-9]*\$/s#^#${url%%:*}://#p"
        ;;
      *) echo "$url" ;;
    esac
  done | paste -s -d , -
}
