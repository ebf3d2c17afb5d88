/** The list of channels and direct conversations, beside the conversation that is open. */
import type { VNode } from "preact";
import { type Me, call } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { navigate, useParam } from "../data/router.ts";
import { Empty, Header, Loaded } from "../ui/elements.tsx";
import { shortId } from "../ui/format.ts";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import { Icon } from "../ui/icon.tsx";
import { type Target, conversationPath, lastPage, useChannel, useDirectMessages } from "./messages.ts";
import { Thread } from "./thread.tsx";

const MAX_REMEMBERED = 20;

/** The space lists only registered channels, so the browser remembers others that the user has opened. */
const remembered = (me: Me): string[] => localStorage.getItem(`channels ${me.id}`)?.split(" ") ?? [];
const titleOf = ({ kind, to }: Target, me: Me): string => (kind === "dm" ? `@${shortId(to, me)}` : `#${to}`);

export function Conversations({ me, target: chosen }: { me: Me; target: Target | undefined }): VNode {
  const channels = useQuery("channels", {}, ["channels"]);
  const direct = useDirectMessages();
  // For paging back: only messages with a lower stream sequence are shown.
  const before = Number(useParam("before")[0]) || Infinity;
  const names = [...(channels.data ?? []).map(({ channel }) => channel), ...remembered(me)].toSorted();
  const first = names.includes("general") ? "general" : names[0];
  const target = chosen ?? (channels.data && first ? { kind: "chat" as const, to: first } : undefined);
  const dms = direct.data?.messages;
  return (
    <div class="conversations">
      <nav aria-label="Conversations">
        <Group kind="chat" names={names} current={target} me={me} />
        <Group kind="dm" names={dms?.map(({ peer }) => peer).toReversed() ?? []} current={target} me={me} />
      </nav>
      {target === undefined ? (
        <Loaded live={channels}>
          {() => (
            <Empty icon="conversations" title="No conversations yet">
              Use a + button to open a channel or message an agent.
            </Empty>
          )}
        </Loaded>
      ) : (
        <div class="column" key={conversationPath(target)}>
          <Header
            title={titleOf(target, me)}
            detail={channels.data?.find(({ channel }) => channel === target.to)?.description}
          />
          {target.kind === "chat" ? (
            <Channel me={me} target={target} before={before} />
          ) : (
            <Thread
              me={me}
              target={target}
              live={{
                ...direct,
                data: dms && lastPage(dms.filter(({ peer, seq }) => peer === target.to && seq < before)),
              }}
            />
          )}
        </div>
      )}
    </div>
  );
}

function Channel({ me, target, before }: { me: Me; target: Target; before: number }): VNode {
  return <Thread me={me} target={target} live={useChannel(target.to, before)} />;
}

const TEXTS = {
  chat: { heading: "Channels", add: "Open a channel", example: "team.backend" },
  dm: { heading: "Direct messages", add: "New direct message", example: "reviewer" },
};

function Group({
  kind,
  names,
  current,
  me,
}: {
  kind: Target["kind"];
  names: string[];
  current: Target | undefined;
  me: Me;
}): VNode {
  const { heading, add, example } = TEXTS[kind];
  const selected = current?.kind === kind ? [current.to] : [];
  const open = async (values: Values): Promise<void> => {
    const to = await call("resolve", { kind, name: values("name")?.trim().replace(/^[#@]/, "") ?? "" });
    if (kind === "chat")
      localStorage.setItem(
        `channels ${me.id}`,
        [...new Set([to, ...remembered(me)])].slice(0, MAX_REMEMBERED).join(" "),
      );
    navigate(conversationPath({ kind, to }));
  };
  return (
    <>
      <div class="group">
        <small>{heading}</small>
        <DialogButton title={add} confirm="Open" tone="quiet" icon={<Icon name="plus" />} onSubmit={open}>
          <Field label="Name">
            <input name="name" required placeholder={example} />
          </Field>
        </DialogButton>
      </div>
      {[...new Set([...names, ...selected])].map((to) => (
        <a key={to} href={conversationPath({ kind, to })} aria-current={selected.includes(to) && "page"}>
          <span class="clip">{titleOf({ kind, to }, me)}</span>
        </a>
      ))}
    </>
  );
}
