/** The navigation, the stale-data banner, and the view that the URL selects. */
import type { VNode } from "preact";
import { useErrorBoundary } from "preact/hooks";
import { AgentView } from "./agents/agent.tsx";
import { AgentList } from "./agents/list.tsx";
import { ApprovalView } from "./approvals/approval.tsx";
import { Approvals } from "./approvals/approvals.tsx";
import { Conversations } from "./conversations/conversations.tsx";
import { Account, hasDrafts, removeDrafts } from "./conversations/saved.ts";
import { type Me, type Result, signOut } from "./data/api.ts";
import { type Live, staleQueries, useQuery } from "./data/live.ts";
import { currentUrl } from "./data/router.ts";
import { Health } from "./health/health.tsx";
import { AttentionProvider, SectionCount, Title } from "./inbox/attention.tsx";
import { Inbox } from "./inbox/inbox.tsx";
import logo from "./logo.svg";
import { RequestList } from "./request-admin/list.tsx";
import { RequestView } from "./request-admin/request.tsx";
import { RequestTotals } from "./request-admin/totals.tsx";
import { RunList } from "./runs/list.tsx";
import { RunView } from "./runs/run.tsx";
import { Empty } from "./ui/elements.tsx";
import { shortId, capitalise } from "./ui/format.ts";
import { Icon } from "./ui/icon.tsx";
import { ActorLabel } from "./approvals/requester.tsx";

const SECTIONS = ["inbox", "conversations", "agents", "approvals", "requests", "runs", "health"] as const;

export function Shell({ me }: { me: Me }): VNode {
  const { pathname } = currentUrl.use();
  const [section = "inbox", ...rest] = pathname.split("/").filter(Boolean).map(decodeURIComponent);
  const approvals = useQuery("approvals", {}, ["approvals"]);
  const shell = (
    <div class="shell">
      <Title section={section} />
      <a class="skip button" href="#content">
        Skip to content
      </a>
      <header class="sidebar">
        <div class="brand">
          <img src={logo} alt="" width={26} height={26} />
          <strong>Cotal</strong>
          <span class="muted clip">{me.space}</span>
        </div>
        <nav aria-label="Sections">
          {SECTIONS.filter((name) => name !== "requests" || me.actsAsOperator).map((name) => (
            <a key={name} href={name === "inbox" ? "/" : `/${name}`} aria-current={name === section && "page"}>
              <Icon name={name} />
              {capitalise(name)}
              <SectionCount section={name} />
            </a>
          ))}
        </nav>
        <div class="account">
          <span class="grow clip muted" title={me.id}>
            Acting as <strong>{shortId(me.id, me)}</strong>
          </span>
          <button class="quiet" title="Switch theme" aria-label="Switch theme" onClick={switchTheme}>
            <Icon name="theme" />
          </button>
          <button class="quiet" title="Sign out" aria-label="Sign out" onClick={leave}>
            <Icon name="exit" />
          </button>
        </div>
      </header>
      <main id="content" tabIndex={-1}>
        <StaleBanner me={me} />
        <View key={section} section={section} rest={rest} me={me} approvals={approvals} />
      </main>
    </div>
  );
  return (
    <Account.Provider value={`${me.space} ${me.id}`}>
      <AttentionProvider me={me} approvals={approvals}>
        <ActorLabel.Provider value={(id) => shortId(id, me)}>{shell}</ActorLabel.Provider>
      </AttentionProvider>
    </Account.Provider>
  );
}

type ViewProps = { section: string; rest: string[]; me: Me; approvals: Live<Result<"approvals">> };

function View({ section, rest: [id, name], me, approvals }: ViewProps): VNode {
  const hasFailed = useErrorBoundary()[0] !== undefined;
  if (hasFailed)
    return (
      <Empty icon="health" title="This view could not be shown">
        Reload the page to try again.
      </Empty>
    );
  if (me.auth === "open" && (section === "agents" || section === "runs")) {
    return (
      <Empty icon={section} title="This needs a space with authentication">
        This space's auth mode is {me.auth}. Start another with <code>cotal up --state DIR</code>.
      </Empty>
    );
  }
  if (section === "requests" && !me.actsAsOperator) {
    return (
      <Empty icon={section} title="Only the operator can see everyone's requests">
        Run <code>cotal console</code> without <code>--as</code> or <code>--creds</code>, where the space's state
        directory is.
      </Empty>
    );
  }
  const waiting = approvals.data ?? [];
  switch (section) {
    case "inbox":
      return <Inbox me={me} />;
    case "conversations":
      return (
        <Conversations
          me={me}
          isSearch={id === "search"}
          recipient={name !== undefined && (id === "agent" || id === "role") ? { kind: id, to: name } : undefined}
          target={name === undefined ? undefined : { kind: id === "dm" ? "dm" : "chat", to: name }}
        />
      );
    case "agents":
      return id === undefined ? <AgentList me={me} /> : <AgentView key={id} name={id} me={me} />;
    case "approvals":
      return id === undefined ? <Approvals live={approvals} /> : <ApprovalView key={id} id={id} live={approvals} />;
    case "requests":
      if (id === "usage") return <RequestTotals me={me} />;
      return id === undefined ? <RequestList me={me} /> : <RequestView key={id} id={id} me={me} />;
    case "runs":
      return id === undefined ? <RunList me={me} /> : <RunView key={id} runId={id} me={me} approvals={waiting} />;
    case "health":
      return <Health me={me} />;
    default:
      return (
        <Empty icon="runs" title="Page not found">
          Choose a section from the menu.
        </Empty>
      );
  }
}

function StaleBanner({ me }: { me: Me }): VNode | null {
  const [oldest] = [...staleQueries.use().values()].toSorted((a, b) => a.since - b.since);
  if (oldest === undefined && me.isConnected) return null;
  return (
    <div class="stale warn" role="alert">
      <strong>This page is out of date:</strong> {oldest?.reason ?? "the broker is unreachable"}.{" "}
      {oldest && `Last updated at ${new Date(oldest.since).toLocaleTimeString()}.`} Retrying…
    </div>
  );
}

function leave(): void {
  if (hasDrafts() && !confirm("Signing out deletes your unsent drafts in this browser. Sign out?")) return;
  removeDrafts();
  void signOut();
}

function switchTheme(): void {
  const root = document.documentElement;
  root.dataset["theme"] = getComputedStyle(root).colorScheme === "dark" ? "light" : "dark";
  localStorage.setItem("theme", root.dataset["theme"]);
}
