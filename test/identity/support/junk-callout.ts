/** Injects malformed callout requests through `broker-proxy.ts`. */
import { randomBytes } from "node:crypto";
import { createServer } from "@nats-io/nkeys";
import { sys } from "../../../shared/core/contract/broker-subjects.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { MAX_REQUEST_BYTES } from "../../../services/auth/edge/callout-messages.ts";
import { keyFromSeed, newKey } from "../../../shared/core/keys/keys.ts";
import { signedJwt } from "../../../shared/core/keys/nats-jwt.ts";
import { newCurveKey } from "../../../shared/core/keys/xkey.ts";
import type { AuthKeys } from "../../../services/auth/keys.ts";
import { startBrokerProxy } from "./broker-proxy.ts";
import { nowSeconds } from "../../support/broker/callout-responder.ts";

/** A generated request. */
type Made = { readonly bytes: Uint8Array; readonly sender?: string };

export type JunkCallout = {
  /** The address that the service should connect to. */
  readonly url: string;
  /** Sends requests of one kind and resolves once the service has received them all. */
  readonly send: (kind: JunkKind, count: number, keys: AuthKeys) => Promise<void>;
  readonly stop: () => Promise<void>;
};

export const JUNK_KINDS = ["undecodable boxes", "valid boxes with junk bearers", "oversize"] as const;
export type JunkKind = (typeof JUNK_KINDS)[number];

const REPLIES = "junk.answers.";
/** Limits unanswered requests, because the callout denies excess concurrency. */
const CHUNK = 100;
const LONGEST_MS = 60_000;

export async function junkCallout(brokerPort: number): Promise<JunkCallout> {
  const waiting = new Map<string, () => void>();
  const between = await startBrokerProxy(brokerPort, REPLIES, (reply) => {
    waiting.get(reply)?.();
    waiting.delete(reply);
  });
  let number = 0;
  const publish = async (made: Made): Promise<string> => {
    const reply = `${REPLIES}${(number += 1)}`;
    const headers = made.sender === undefined ? {} : { headers: { [Header.ServerXkey]: made.sender } };
    await between.inject(sys.userAuth, { reply, data: made.bytes, ...headers });
    return reply;
  };
  /** Messages are processed in order, so a reply proves that earlier ones arrived. */
  const taken = async (probe: Made): Promise<void> => {
    const reply = await publish(probe);
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error("the callout does not answer any more")), LONGEST_MS);
      waiting.set(reply, () => {
        clearTimeout(timer);
        resolve();
      });
    });
  };
  return {
    url: between.url,
    send: async (kind, count, keys) => {
      const make = makers(keys);
      const [probe = nothing] = make["valid boxes with junk bearers"];
      for (let sent = 0; sent < count; sent += 1) {
        const of = make[kind][sent % make[kind].length] ?? nothing;
        if (sent % CHUNK === CHUNK - 1) await taken(probe());
        else await publish(of());
      }
    },
    stop: () => between.stop(),
  };
}

const nothing = (): Made => ({ bytes: new Uint8Array() });

function makers(keys: AuthKeys): Readonly<Record<JunkKind, readonly (() => Made)[]>> {
  const curve = newCurveKey();
  const stranger = newCurveKey();
  const server = keyFromSeed(Buffer.from(createServer().getSeed()).toString());
  const user = newKey("user").publicKey;
  const ours = keys.curves[0]?.publicKey ?? "";
  const sealed = (plain: Uint8Array | string): Made => ({
    bytes: curve.seal(ours, Buffer.from(plain)),
    sender: curve.publicKey,
  });
  /** A correctly signed and encrypted request from an unknown server. */
  const asking = (auth_token: unknown, over: Readonly<Record<string, unknown>> = {}): Made =>
    sealed(
      signedJwt(
        {
          sub: keys.file.auth,
          aud: "nats-authorization-request",
          iat: nowSeconds(),
          exp: nowSeconds() + 60,
          nats: {
            server_id: { name: "n", host: "h", id: server.publicKey, version: "2.14.0", xkey: curve.publicKey },
            user_nkey: user,
            client_info: { host: `10.0.${randomBytes(1)[0] ?? 0}.${randomBytes(1)[0] ?? 0}`, id: 1, user: "U" },
            connect_opts: { auth_token, jwt: "eyJ.s.t", name: randomBytes(20).toString("hex"), protocol: 1 },
            type: "authorization_request",
            ...over,
          },
        },
        server,
      ),
    );
  const claims = Buffer.from(JSON.stringify({ iss: keys.file.issuer, act: {} })).toString("base64url");
  return {
    "undecodable boxes": [
      () => ({ bytes: new Uint8Array() }),
      () => ({ bytes: randomBytes(2000), sender: curve.publicKey }),
      () => ({ bytes: Buffer.concat([Buffer.from("xkv1"), randomBytes(1500)]), sender: stranger.publicKey }),
      () => ({ bytes: stranger.seal(ours, randomBytes(1500)), sender: curve.publicKey }),
      () => ({ bytes: Buffer.from("eyJhbGciOiJub25lIn0.e30."), sender: "no key at all" }),
      () => ({ ...sealed(randomBytes(1500)), sender: `X${"A".repeat(55)}` }),
      () => sealed(randomBytes(1500)),
      () => sealed("not.a.jwt"),
    ],
    "valid boxes with junk bearers": [
      () => asking(randomBytes(60).toString("base64url")),
      () => asking("a.b.c"),
      () => asking("x".repeat(20_000)),
      () => asking(`eyJhbGciOiJFZERTQSJ9.${claims}.${randomBytes(64).toString("base64url")}`),
      () => asking(`eyJhbGciOiJub25lIn0.${claims}.`),
      () => asking(undefined),
      () => asking(7),
      () => asking("a.b.c", { type: "user" }),
      () => asking("a.b.c", { client_info: [] }),
    ],
    oversize: [
      () => ({ bytes: Buffer.alloc(MAX_REQUEST_BYTES + 1, 97), sender: curve.publicKey }),
      () => sealed(Buffer.alloc(MAX_REQUEST_BYTES - 64, 97)),
    ],
  };
}
