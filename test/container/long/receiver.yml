# Receives Alertmanager's webhook, and logs one line for each alert, starting with the time in milliseconds.
services:
  receiver:
    image: ${COTAL_IMAGE}
    healthcheck: { test: [CMD, "true"] }
    init: true
    networks: [plane]
    command:
      - node
      - -e
      - |
        require("node:http").createServer(async (request, response) => {
          for (const { status, labels } of (await require("node:stream/consumers").json(request)).alerts)
            console.log(Date.now(), [status, labels.alertname, labels.job, labels.space, labels.server].filter(Boolean).join(" "));
          response.end();
        }).listen(8080);
