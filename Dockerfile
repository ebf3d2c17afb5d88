# One image for the daemons, the trust program and the CLI; the container's command selects which one runs.
# It contains no secrets and writes only to /tmp and volumes.

ARG NODE_IMAGE=node:24-bookworm-slim

FROM $NODE_IMAGE AS packages
WORKDIR /app
COPY package.json package-lock.json ./
# The image runs the source on its own Node, so it needs no build. The optional packages contain prebuilt addons.
RUN --mount=type=cache,target=/tmp/npm npm ci --cache /tmp/npm --omit=dev --ignore-scripts --no-audit --no-fund --loglevel=error

FROM $NODE_IMAGE AS web
WORKDIR /app
COPY package.json package-lock.json tsconfig.json ./
RUN --mount=type=cache,target=/tmp/npm npm ci --cache /tmp/npm --ignore-scripts --no-audit --no-fund --loglevel=error
COPY shared ./shared
COPY console ./console
RUN node node_modules/vite/bin/vite.js build console/web

FROM $NODE_IMAGE AS app
WORKDIR /app
ENV NODE_ENV=production NODE_COMPILE_CACHE=/app/.compiled
COPY package.json LICENSE ./
COPY shared ./shared
COPY services ./services
COPY launcher ./launcher
COPY cli ./cli
COPY console/server ./console/server
COPY --from=web /app/console/assets ./console/assets
COPY exports ./exports
COPY workflows ./workflows
COPY examples/workflows ./examples/workflows
# Make the files readable regardless of the checkout's umask.
RUN chmod -R a+rX /app && install -d -o node -g node /app/.compiled
COPY --from=packages /app/node_modules ./node_modules
USER node
RUN node launcher/container/warm-cache.ts

FROM $NODE_IMAGE AS tools
# Agents and their worktrees need Git. They share repositories, under the user ids of services/manager/host/users.ts.
RUN apt-get update -qq && apt-get install -qq --no-install-recommends ca-certificates git git-lfs >/dev/null && \
    rm -rf /var/lib/apt/lists/* && \
    git config --system safe.directory '*' && git config --system user.email agent@cotal.invalid && \
    for id in $(seq 20000 20999); do \
      echo "agent$id:x:$id:$id:Cotal agent:/managed/.homes/$id:/bin/bash" >> /etc/passwd; \
      echo "agent$id:x:$id:" >> /etc/group; \
    done
# More programs for agents, separated by spaces. See docs/operations/agent-host.md.
ARG APT_PACKAGES=""
RUN [ -z "$APT_PACKAGES" ] || \
    { apt-get update -qq && apt-get install -qq --no-install-recommends $APT_PACKAGES && rm -rf /var/lib/apt/lists/*; }
ARG NPM_PACKAGES=""
RUN --mount=type=cache,target=/tmp/npm [ -z "$NPM_PACKAGES" ] || \
    npm install --global --cache /tmp/npm --no-audit --no-fund --loglevel=error $NPM_PACKAGES

FROM tools
LABEL org.opencontainers.image.title="cotal" \
      org.opencontainers.image.description="Services and CLI of Cotal, which lets AI agents work as a team" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV NODE_ENV=production \
    NODE_COMPILE_CACHE=/app/.compiled \
    # Return large buffers to the kernel after a burst of load (launcher/processes/daemon-memory.ts).
    MALLOC_MMAP_THRESHOLD_=16384 \
    COTAL_HEALTH_HOST=0.0.0.0 \
    COTAL_HEALTH_PORT=9464 \
    COTAL_STATE=/desk
WORKDIR /app
COPY --from=app /app /app
# A new volume inherits the owner of its first mount point.
RUN install -d -o node -g node -m 700 /state /desk /keys /keys/provisioner /keys/auth /keys/delivery /keys/manager /keys/serving /keys/workflow /broker /broker/trust /broker/data /broker/data-2 /broker/data-3 && \
    install -d -m 711 /managed && install -d -m 777 /workspace && \
    # Lets programs in the workspace import the SDK.
    mkdir /node_modules && ln -s /app /node_modules/cotal && \
    printf '#!/bin/sh\nexec node /app/cli/bin.js "$@"\n' > /usr/local/bin/cotal && chmod 755 /usr/local/bin/cotal
USER node
STOPSIGNAL SIGTERM
EXPOSE 9464
# The image has no curl, and starting Node for each check would cost more CPU than an idle daemon uses.
HEALTHCHECK --interval=15s --timeout=5s --start-period=90s --start-interval=1s --retries=4 \
  CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9464 && printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3 && grep -q '^HTTP/1.. 200' <&3"]
CMD ["cotal", "--help"]
