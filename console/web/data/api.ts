/** Calls the console server. */
import type { Api } from "../../server/api/index.ts";
import type { Topic } from "../../server/stream/topics.ts";
import { createStore } from "./store.ts";

export type Args<Name extends keyof Api> = Parameters<Api[Name]>[1];
export type Result<Name extends keyof Api> = Awaited<ReturnType<Api[Name]>>;
export type Me = Result<"me">;
export type Failure = Error & { readonly code?: string; readonly next?: string; readonly outcome?: string };

/** The local storage item `key` is the secret that, with the session cookie, authenticates this browser. */
export const isSignedIn = createStore(localStorage.getItem("key") !== null);

// Another tab has signed in or out, possibly as someone else.
addEventListener("storage", ({ key }) => key === "key" && location.reload());

/** `topics` are those that cover the result. The server then checks that it has seen the same state. */
type RequestOptions = {
  readonly signal?: AbortSignal;
  readonly topics?: readonly Topic[];
  /** Sent as the body. The arguments then go in a header. */
  readonly file?: Blob;
};

export async function post(
  name: string,
  args: object = {},
  { signal, topics = [], file }: RequestOptions = {},
): Promise<Response> {
  const headers = {
    "content-type": file ? "application/octet-stream" : "application/json",
    ...(file && { "x-console-args": encodeURIComponent(JSON.stringify(args)) }),
    "x-console-key": localStorage.getItem("key") ?? "",
    "x-console-topics": new URLSearchParams(topics.map((topic) => [topic, ""])).toString(),
  };
  const init = { method: "POST", headers, body: file ?? JSON.stringify(args), signal: signal ?? null };
  const unreachable = {
    code: "unavailable",
    outcome: "unknown",
    message: "the console server is unreachable",
    next: "check that it is still running",
  };
  const response = await fetch(`/api/${name}`, init).catch(() => undefined);
  if (response?.ok === true) return response;
  // Only for `me` does a 401 certainly mean that the login has ended. Other calls can relay a daemon's error.
  if (response?.status === 401 && name === "me") isSignedIn.set(false);
  throw Object.assign(new Error(), ((await response?.json().catch(() => undefined)) as object) ?? unreachable);
}

export async function call<Name extends keyof Api>(
  name: Name,
  args: Args<Name>,
  options?: RequestOptions,
): Promise<Result<Name>> {
  return ((await (await post(name, args, options)).json()) as { result: Result<Name> }).result;
}

/** Parses a streaming response of JSON lines. */
export async function* readLines<T>({ body }: Response): AsyncGenerator<T> {
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
    const lines = (partial + chunk.value).split("\n");
    partial = lines.pop() ?? "";
    for (const line of lines) yield JSON.parse(line) as T;
  }
}

/** Signs in with the one-time link in the address bar, if there is one. After a failed sign-in, rejects with its reason. */
export async function redeemLink(): Promise<void> {
  const token = new URLSearchParams(location.hash.slice(1)).get("link");
  if (token === null && location.hash !== "#failed") return;
  history.replaceState(null, "", sessionStorage.getItem("returnTo") ?? location.pathname + location.search);
  sessionStorage.removeItem("returnTo");
  const response = await (token === null ? post("signInFailure") : post("redeem", { token }));
  const { key } = (await response.json()) as { key: string };
  localStorage.setItem("key", key);
  isSignedIn.set(true);
}

export async function signOut(): Promise<void> {
  // Without its key the browser is signed out even if the server cannot be told.
  await post("signOut").catch(() => undefined);
  localStorage.removeItem("key");
  isSignedIn.set(false);
}
