FROM node:26-bookworm-slim
WORKDIR /policy
COPY package.json ./
RUN npm install --no-audit --no-fund
COPY server.mjs ./
USER node
CMD ["node", "server.mjs"]
