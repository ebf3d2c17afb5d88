# One image for the daemons, the trust program and the CLI; the container's command selects which one runs.
# It contains no secrets and writes only to /tmp and volumes.

FROM node:24-bookworm-slim AS packages
WORKDIR /app
COPY package.json package-lock.json ./
# The image runs the source on its own Node, so it needs no build, packaged Node or packaged broker.
RUN --mount=type=cache,target=/tmp/npm npm ci --cache /tmp/npm --omit=dev --omit=optional --ignore-scripts --no-audit --no-fund --loglevel=error

FROM node:24-bookworm-slim AS app
WORKDIR /app
ENV NODE_ENV=production NODE_COMPILE_CACHE=/app/.compiled
COPY --from=packages /app/node_modules ./node_modules
COPY package.json LICENSE ./
COPY shared ./shared
COPY services ./services
COPY launcher ./launcher
COPY cli ./cli
COPY exports ./exports
# Fill the compile cache by loading each program once. An invalid setting makes the daemons exit immediately.
RUN for daemon in provisioner auth delivery manager serving workflow; do COTAL_DRAIN_MS=none node "services/$daemon/main.ts" >/dev/null; \
      [ $? = 2 ] || exit 1; done; \
    node services/trust/main.ts none >/dev/null; node cli/bin.js --help >/dev/null; \
    # Make the files readable regardless of the checkout's umask.
    chmod -R a+rX /app

FROM node:24-bookworm-slim
LABEL org.opencontainers.image.title="cotal" \
      org.opencontainers.image.description="Services and CLI of Cotal, which lets AI agents work as a team" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV NODE_ENV=production \
    NODE_COMPILE_CACHE=/app/.compiled \
    # Return large buffers to the kernel after a burst of load (launcher/daemon-memory.ts).
    MALLOC_MMAP_THRESHOLD_=16384 \
    COTAL_HEALTH_HOST=0.0.0.0 \
    COTAL_HEALTH_PORT=9464 \
    COTAL_STATE=/desk
WORKDIR /app
COPY --from=app /app /app
# A new volume inherits the owner of its first mount point.
RUN install -d -o node -g node -m 700 /state /desk /keys /keys/provisioner /keys/auth /keys/delivery /keys/manager /managed /workspace /keys/serving /keys/workflow /broker /broker/trust /broker/data /broker/data-2 /broker/data-3 && \
    printf '#!/bin/sh\nexec node /app/cli/bin.js "$@"\n' > /usr/local/bin/cotal && chmod 755 /usr/local/bin/cotal
USER node
STOPSIGNAL SIGTERM
EXPOSE 9464
HEALTHCHECK --interval=15s --timeout=5s --start-period=90s --start-interval=2s --retries=4 \
  CMD ["node", "-e", "fetch('http://127.0.0.1:9464/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
CMD ["cotal", "--help"]
