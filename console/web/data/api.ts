/** Calls the console server. */
import type { Api } from "../../server/api/index.ts";
import { createStore } from "./store.ts";

export type Args<Name extends keyof Api> = Parameters<Api[Name]>[1];
export type Result<Name extends keyof Api> = Awaited<ReturnType<Api[Name]>>;
export type Me = Result<"me">;
export type Failure = Error & { readonly code?: string; readonly next?: string; readonly outcome?: string };

/** The local storage item `key` is the secret that, with the session cookie, authenticates this browser. */
export const isSignedIn = createStore(localStorage.getItem("key") !== null);

// Another tab has signed in or out, possibly as someone else.
addEventListener("storage", ({ key }) => key === "key" && location.reload());

export async function post(name: string, args: object = {}): Promise<Response> {
  const headers = { "content-type": "application/json", "x-console-key": localStorage.getItem("key") ?? "" };
  const unreachable = {
    code: "unavailable",
    outcome: "unknown",
    message: "the console server is unreachable",
    next: "check that it is still running",
  };
  const response = await fetch(`/api/${name}`, { method: "POST", headers, body: JSON.stringify(args) }).catch(
    () => undefined,
  );
  if (response?.ok === true) return response;
  // Only for `me` does a 401 certainly mean that the login has ended. Other calls can relay a daemon's error.
  if (response?.status === 401 && name === "me") isSignedIn.set(false);
  throw Object.assign(new Error(), ((await response?.json().catch(() => undefined)) as object) ?? unreachable);
}

export async function call<Name extends keyof Api>(name: Name, args: Args<Name>): Promise<Result<Name>> {
  return ((await (await post(name, args)).json()) as { result: Result<Name> }).result;
}

/** Signs in with the one-time link in the address bar, if there is one. */
export async function redeemLink(): Promise<void> {
  const token = new URLSearchParams(location.hash.slice(1)).get("link");
  if (token === null) return;
  history.replaceState(null, "", sessionStorage.getItem("returnTo") ?? location.pathname + location.search);
  sessionStorage.removeItem("returnTo");
  const { key } = (await (await post("redeem", { token })).json()) as { key: string };
  localStorage.setItem("key", key);
  isSignedIn.set(true);
}

export async function signOut(): Promise<void> {
  // Without its key the browser is signed out even if the server cannot be told.
  await post("signOut").catch(() => undefined);
  localStorage.removeItem("key");
  isSignedIn.set(false);
}
