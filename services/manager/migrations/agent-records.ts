/** Releases 0.3.0 to 0.9.0 gave a sandboxed agent's record `v: 2`, so that a manager of 0.2.0 would skip it. */
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { listIfThere, readIfThere } from "../../../shared/core/files.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import type { ManagerMigration } from "./context.ts";

const SandboxedRecord = z.looseObject({ v: z.literal(2) });

export const unifyAgentRecords: ManagerMigration = {
  title: "Store all agent records in one format",
  run: ({ data }, onItem) => {
    const agents = join(data, "agents");
    for (const agentId of listIfThere(agents)) {
      const file = join(agents, agentId, "agent.json");
      // The manager reports a damaged record when it loads its agents.
      const record = SandboxedRecord.safeParse(parseJson(readIfThere(file) ?? "")).data;
      if (record !== undefined) writePrivateInSharedFolder(file, JSON.stringify({ ...record, v: 1 }));
      onItem();
    }
  },
};
