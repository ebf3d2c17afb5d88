/** A web page's client, written from docs/reference/build-a-client.md. It lists the posts of #general. */
import { jwtAuthenticator, tokenAuthenticator, wsconnect } from "@nats-io/nats-core";

const RENEW_MS = 10_000;
const nonce = () => crypto.randomUUID().replaceAll("-", "");

async function signIn(exchange, idToken) {
  const response = await fetch(`${exchange}/exchange`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ space: "main", actor: "page", idToken }),
  });
  if (!response.ok) throw new Error(`the exchange answered ${response.status}`);
  return response.json();
}

function connect(login) {
  const name = nonce();
  return wsconnect({
    servers: login().servers,
    name,
    inboxPrefix: `_INBOX_${name}`,
    authenticator: [jwtAuthenticator(() => login().sentinel), tokenAuthenticator(() => login().bearer)],
    maxReconnectAttempts: -1,
    reconnectTimeWait: 250,
    ignoreAuthErrorAbort: true,
    ignoreClusterUpdates: true,
  });
}

/** Returns when the first bearer token expires, in Unix seconds. */
async function join(exchange, idToken) {
  let login = await signIn(exchange, idToken);
  const renew = async () => (login = await signIn(exchange, idToken).catch(() => login));
  setInterval(() => void renew(), RENEW_MS);
  const nc = await connect(() => login);
  nc.subscribe("cotal.main.chat.*.*.general", {
    callback: (_error, message) => {
      const item = document.createElement("li");
      item.textContent = message.json().parts[0].text;
      document.body.append(item);
    },
  });
  await nc.flush();
  globalThis.post = async (text) => {
    const { owner, actor } = login;
    const from = { id: `${owner}.${actor}`, name: actor };
    const post = {
      id: nonce(),
      ts: Date.now(),
      space: "main",
      from,
      channel: "general",
      parts: [{ kind: "text", text }],
    };
    await nc.request(`cotal.main.chat.${owner}.${actor}.general`, JSON.stringify(post));
  };
  return login.expiresAt;
}

/** Skips the exchange, and uses a sign-in from elsewhere. */
async function connectWith(login) {
  await (await connect(() => login)).close();
}

Object.assign(globalThis, { join, connectWith });
