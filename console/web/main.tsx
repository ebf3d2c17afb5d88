/** Starts the web console: redeems the one-time sign-in link in the URL, if any, then shows the app or sign-in page. */
import { type VNode, render } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import "./application.ts";
import { type Failure, type Me, isSignedIn, post, redeemLink } from "./data/api.ts";
import { reloadAll, useLive, useQuery } from "./data/live.ts";
import { startRouter } from "./data/router.ts";
import { createStore } from "./data/store.ts";
import logo from "./logo.svg";
import { Shell } from "./shell.tsx";
import { Loaded, Problem } from "./ui/elements.tsx";

/** Why the sign-in that opened this page failed. It is dropped if an earlier sign-in turns out to be valid. */
const signInError = createStore<Failure | undefined>(undefined);

function App(): VNode {
  const error = signInError.use();
  const hasLogin = isSignedIn.use();
  // The link is for a different actor than the one that this browser is signed in as.
  if (error?.code === "conflict") {
    return (
      <main class="sign-in card stack">
        <h1>You are already signed in</h1>
        <Problem error={error} />
        <a class="button" href="/" target="_self">
          Back to the console
        </a>
      </main>
    );
  }
  return hasLogin ? <SignedIn /> : <SignIn error={error} />;
}

function SignedIn(): VNode {
  const live = useQuery("me", {}, ["connection", "people", "erasures"]);
  useReloadAfterErasure(live.data);
  useLayoutEffect(() => {
    if (live.data !== undefined) signInError.set(undefined);
  }, [live.data]);
  return <Loaded live={live}>{(me) => <Shell key={me.id} me={me} />}</Loaded>;
}

/** Everything else is loaded after `me`, so no erasure can come between that data and the first mark. */
function useReloadAfterErasure(me: Me | undefined): void {
  const previous = useRef(me);
  useLayoutEffect(() => {
    if (previous.current !== undefined && previous.current.erasureMark !== me?.erasureMark) reloadAll();
    previous.current = me;
  }, [me]);
}

function SignIn({ error }: { error: Failure | undefined }): VNode {
  const options = useLive("", async () => (await (await post("signInOptions")).json()) as { provider: boolean }, []);
  document.title = "Sign in · Cotal";
  return (
    <main class="sign-in card stack">
      <img src={logo} alt="" width={40} height={40} />
      <h1>Sign in to Cotal</h1>
      <Problem error={error} />
      {localStorage.getItem("key") !== null && <p>Your session has ended, or your access was removed.</p>}
      <Problem error={options.error} />
      {options.data?.provider === true && (
        <a
          class="button primary"
          href="/sign-in"
          target="_self"
          onClick={() => sessionStorage.setItem("returnTo", location.href)}
        >
          Sign in with your identity provider
        </a>
      )}
      {options.data?.provider === false && (
        <>
          <p class="muted">Run this command and open the one-time link that it prints:</p>
          <pre>cotal console</pre>
          <p class="muted">With Docker Compose:</p>
          <pre>docker compose run --rm --no-deps cli console</pre>
        </>
      )}
    </main>
  );
}

document.documentElement.dataset["theme"] = localStorage.getItem("theme") ?? "";
await redeemLink().catch(signInError.set);
startRouter();
render(<App />, document.body);
