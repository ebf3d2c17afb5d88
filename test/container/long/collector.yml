# A trace collector for observability.test.ts, added as the manual describes. It logs each request's body.
services:
  collector:
    image: ${COTAL_IMAGE}
    command:
      - node
      - -e
      - |
        const { text } = require("node:stream/consumers");
        http.createServer((request, response) => text(request).then(console.log).finally(() => response.end())).listen(4318);
    init: true
    networks: [plane, agents]
    healthcheck: { test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/4318"] }
