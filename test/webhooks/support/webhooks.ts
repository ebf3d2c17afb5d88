/** Stand-ins for the outside services: a receiver of notifications, and GitHub. */
import { createHmac, randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingHttpHeaders, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

export type Received = {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly raw: string;
  readonly body: { type: string; text: string; link: string; data: Record<string, string> };
  readonly status: number;
};

/** Answers with `status`, which a test may change. With 0, it closes the connection. */
export async function startReceiver() {
  const received: Received[] = [];
  const server = createServer((request, response) => {
    void text(request).then(
      (raw) => {
        const { status } = receiver;
        received.push({ path: request.url ?? "", headers: request.headers, raw, body: JSON.parse(raw), status });
        if (status === 0) response.destroy();
        else response.writeHead(status, { location: "/elsewhere" }).end(receiver.answer);
      },
      () => undefined,
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const receiver = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    status: 200,
    answer: "",
    received,
    /** The notifications of one type that it has accepted. */
    accepted: (type: string) => received.filter(({ status, body }) => status === 200 && body.type === type),
    close: () => server.close().closeAllConnections(),
  };
  return receiver;
}

export const issueOpened = (title: string, body = "", login = "alice") => ({
  action: "opened",
  issue: { number: 7, title, body },
  sender: { login },
});

export const issueLabeled = (number: number, name: string, title = "Crash") => ({
  action: "labeled",
  label: { name },
  issue: {
    number,
    title,
    html_url: `https://github.com/acme/app/issues/${number}`,
    labels: [{ name: "cotal" }, { name }],
  },
  sender: { login: "alice", id: 42 },
});

type Options = { readonly id?: string; readonly event?: string };

export async function deliverAsGitHub(url: string, secret: string, payload: object | string, options: Options = {}) {
  const body = typeof payload === "string" ? payload : JSON.stringify(payload, undefined, 1);
  const headers = {
    connection: "close",
    "x-github-delivery": options.id ?? randomUUID(),
    "x-github-event": options.event ?? "issues",
    "x-hub-signature-256": `sha256=${createHmac("sha256", secret).update(body).digest("hex")}`,
  };
  const response = await fetch(url, { method: "POST", headers, body });
  return { status: response.status, ...((await response.json()) as { result: string; runId?: string }) };
}
