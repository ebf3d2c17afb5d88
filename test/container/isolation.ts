/** Checks what an agent in the manager's container can do, by running a shell script as that agent's program. */
import { expect } from "vitest";
import { agentsOf } from "../../exports/source/agents.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { POLL, inManager } from "./support/compose-team.ts";
import type { Compose } from "./support/compose.ts";

/** Waits for a list of paths, then reports which of them it can open. It leaves a detached process behind. */
const PROBE = `
touch "$HOME/notes"; setsid sleep 1000 &
echo "$COTAL_AGENT_NAME" >> /workspace/names
echo "$COTAL_AGENT_NAME" > work && git add work && git commit -qm "By $COTAL_AGENT_NAME"
until [ -e /tmp/paths ]; do sleep 0.1; done
{
  id -u; id -G; sed -n 's/^CapPrm:\\s*0*//p' /proc/self/status; dirname "$COTAL_MCP_CONFIG"
  while read -r path; do if [ -r "$path" ] || [ -w "$path" ]; then echo "$path"; fi; done < /tmp/paths
} > "$HOME/report.tmp"
mv "$HOME/report.tmp" "$HOME/report"; exec sleep 1000`;

const PERSONA = "---\nagent: terminal\ncommand: [sh, /tmp/probe.sh]\n---\n";
/** The filter records the user as which the manager checks out a worktree. */
const REPOSITORY = `umask 0; cd /workspace; git init -q; echo '* filter=who' > .gitattributes; git add .; git commit -qm First
git config filter.who.smudge 'id -un > /workspace/checked-out-by; cat'`;
const NAMES = ["first", "second"];

/** The manager must have no other agents. */
export async function expectAgentsIsolated(project: Compose, owner: Session): Promise<void> {
  const agents = agentsOf(owner);
  const lines = async (script: string, ...args: string[]): Promise<string[]> =>
    (await inManager(project, script, ...args)).trimEnd().split("\n");
  const install =
    'cd /managed/main; mkdir -m 700 personas; printf %s "$1" > personas/probe.md; printf %s "$2" > /tmp/probe.sh';
  await lines(install, PERSONA, PROBE);
  await project.compose("exec", "-T", "--user", "nobody", "manager", "sh", "-ec", REPOSITORY);
  await Promise.all(NAMES.map((name) => agents.spawn({ persona: "probe", name, worktree: name })));
  await expect.poll(() => lines("sort /workspace/names"), POLL).toEqual(NAMES);
  const find = "find /keys /managed/main /managed/.homes /proc/1/environ -ignore_readdir_race ! -type l";
  const paths = await lines(`${find} | tee /tmp/list; mv /tmp/list /tmp/paths`);
  for (const secret of ["requester.creds", "agent.json", "access.json", "control.sock", "notes"])
    expect(paths).toContainEqual(expect.stringContaining(secret));

  await expect.poll(() => lines("ls /managed/.homes/*/report"), POLL).toHaveLength(NAMES.length);
  for (const id of ["20000", "20001"]) {
    const home = `/managed/.homes/${id}`;
    const [uid, groups, capabilities, directory, ...open] = await lines(`cat ${home}/report`);
    expect({ uid, groups, capabilities }).toEqual({ uid: id, groups: "65534", capabilities: "" });
    const own = ["instructions.md", "mcp.json", "sockets/mcp.sock"].map((name) => `${directory}/${name}`);
    expect(open.filter((path) => !path.startsWith(home)).toSorted()).toEqual(own);
  }
  const commits = "git -C /workspace log --all --format=%s | LC_ALL=C sort";
  expect(await lines(`cat /workspace/checked-out-by; ${commits}`)).toEqual([
    "nobody",
    "By first",
    "By second",
    "First",
  ]);

  await Promise.all(NAMES.map((name) => agents.despawn(name)));
  const leftovers = "ls /managed/.homes; ls /managed/.worktrees/*/; find /proc -maxdepth 1 -uid +19999";
  await expect.poll(() => lines(leftovers), POLL).toEqual([""]);
}
