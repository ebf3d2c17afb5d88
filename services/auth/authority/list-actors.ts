/** Lists actors in pages, in order of last change. A cursor is a sequence of the ledger's stream. */
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import type { ActorQuery, ListedActors } from "./authority-type.ts";
import type { AuthorityDeps } from "./dependencies.ts";

type Deps = Pick<AuthorityDeps, "activeActors" | "ledgerPage" | "maxReplyRowBytes">;
type Page = {
  readonly rows: readonly { readonly key: string; readonly seq: number; readonly value: unknown }[];
  readonly cursor?: number;
};

/** Well below a caller's deadline. */
const CATCH_UP_MS = 4000;

export async function listActors(deps: Deps, query: ActorQuery): Promise<ListedActors> {
  const page = await (query.onlyActive === true ? activePage(deps, query) : storedPage(deps, query));
  const maxBytes = deps.maxReplyRowBytes();
  const actors: ActorRow[] = [];
  const unreadable: string[] = [];
  let bytes = 0;
  for (const { key, seq, value } of page.rows) {
    const row = ActorRow.safeParse(value).data;
    bytes += row === undefined ? key.length : Buffer.byteLength(JSON.stringify(row));
    // The next page starts at the row that did not fit.
    if (bytes > maxBytes && actors.length + unreadable.length > 0) return { actors, unreadable, cursor: seq };
    if (row !== undefined && actorKey.actor(row) === key) actors.push(row);
    else unreadable.push(key);
  }
  return { actors, unreadable, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}

const storedPage = ({ ledgerPage }: Deps, { owner, cursor }: ActorQuery): Promise<Page> =>
  ledgerPage("auth", owner === undefined ? actorKey.allActors : actorKey.actorsOf(owner), cursor);

/** After a restart, the index reads every row once. Until it has, the pages are empty, and tell the caller to continue. */
async function activePage({ activeActors }: Deps, { owner, cursor = 0 }: ActorQuery): Promise<Page> {
  const caughtUp = activeActors.catchUp().then(() => true);
  if ((await waitAtMost(caughtUp, CATCH_UP_MS)) === undefined) return { rows: [], cursor };
  const rows = (await activeActors.read())
    .filter(({ value, revision }) => revision >= cursor && (owner === undefined || value.owner === owner))
    .map(({ value, revision }) => ({ key: actorKey.actor(value), seq: revision, value }));
  return { rows };
}
