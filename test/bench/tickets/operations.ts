/** What callers and the operator do in a space with stored tickets. Each operation checks its result. */
import { randomUUID } from "node:crypto";
import type { CallConsole } from "./console-client.ts";
import type { Desk, Publication } from "./desk.ts";
import { repeatWork } from "./meter.ts";

/** Does what must not be measured, and returns the work. */
export type Operation = () => Promise<() => Promise<unknown>>;

type Item = Record<string, unknown>;

const PAGE = { pageSize: 10 };

function assertThat(condition: boolean, result: unknown): void {
  if (!condition) throw new Error(`unexpected result: ${JSON.stringify(result).slice(0, 1000)}`);
}

/** A page of `ListTasks`, from at least this many tasks. */
export const listTasks =
  (desk: Desk, name: Publication, atLeast: number, filter = {}) =>
  async (): Promise<void> => {
    const { tasks = [], totalSize } = await desk.call(name, "ListTasks", { ...PAGE, ...filter });
    assertThat(totalSize >= atLeast && tasks.length >= Math.min(atLeast, PAGE.pageSize), { totalSize, tasks });
  };

/** `stored` is the number of tickets of each publication. */
export function operationsOf(
  desk: Desk,
  callConsole: CallConsole,
  stored: { support: number; flow: number },
): Record<string, Operation> {
  /** Some commands exit with another code than 0 to report findings. */
  const itemsOf = async (...args: string[]): Promise<Item[]> => {
    const { stdout, failed, message } = await desk.cotal(...args, "--json").catch((error) => error);
    if (failed && stdout === "") throw new Error(message);
    return stdout.split("\n").flatMap((line: string) => (line === "" ? [] : [JSON.parse(line)]));
  };
  const always =
    (work: () => Promise<unknown>): Operation =>
    async () =>
      work;
  const command =
    (isRight: (items: Item[]) => boolean, ...args: string[]) =>
    async () => {
      const items = await itemsOf(...args);
      assertThat(isRight(items), items);
    };
  const onNewTicket =
    (name: Publication, workFor: (task: Item) => () => Promise<unknown>): Operation =>
    async () =>
      workFor(await desk.ticket(name, randomUUID()));
  const hasErased = ([report]: Item[]): boolean =>
    report?.removed?.tasks === 1 && report.removed.requests >= 2 && report.state !== "unfinished";
  const erase = (name: Publication): Operation =>
    onNewTicket(name, ({ contextId }) =>
      command(hasErased, "task", "erase", "--caller=shop", "--thread", contextId, "--yes"),
    );
  const requestsIn = (items: Item[]): number => items.filter(({ id }) => id?.startsWith("req_")).length;

  return {
    ten_tickets: always(() => repeatWork(10, desk.ticket, 1)),
    flow_ticket: always(() => desk.ticket("flow")),
    get_task: onNewTicket(
      "support",
      ({ id }) =>
        () =>
          desk.call("support", "GetTask", { id }),
    ),
    list_tasks: always(listTasks(desk, "support", stored.support)),
    list_flow_tasks: always(listTasks(desk, "flow", stored.flow)),
    list_context: onNewTicket("support", ({ contextId }) => listTasks(desk, "support", 1, { contextId })),
    task_list: always(command((items) => requestsIn(items) > 0, "task", "list")),
    task_list_open: always(
      command((items) => items.every(({ kind }) => kind !== "error"), "task", "list", "--status=open"),
    ),
    task_list_thread: onNewTicket("support", ({ contextId }) =>
      command((items) => requestsIn(items) === 1, "task", "list", "--thread", contextId),
    ),
    task_show: onNewTicket("support", ({ id }) => command(([tree]) => tree?.nodes?.length === 3, "task", "show", id)),
    task_show_flow: onNewTicket("flow", ({ id }) => command(([tree]) => tree?.nodes?.length === 3, "task", "show", id)),
    doctor: always(command((items) => items.length > 0 && items.every(({ kind }) => kind !== "error"), "doctor")),
    console_inbox: always(() =>
      Promise.all(["runConcerns", "agentConcerns", "approvals"].map((procedure) => callConsole(procedure))),
    ),
    console_requests: always(async () => {
      const page = await callConsole("requestList", { limit: 50 });
      assertThat(page.requests.length === 50, page);
    }),
    console_request: onNewTicket(
      "support",
      ({ id }) =>
        () =>
          callConsole("requestTree", { id }),
    ),
    console_runs: always(async () => {
      const page = await callConsole("runList");
      assertThat(page.total >= stored.flow, page);
    }),
    console_health: always(() => Promise.all([callConsole("doctor"), callConsole("daemons")])),
    erase: erase("support"),
    erase_flow: erase("flow"),
  };
}
