/** Finds the folders of tests that a change of the source affects. */
import { execaSync } from "execa";

/** Source whose tests are not, or not only, in the folder of the same name. */
const AFFECTED: readonly (readonly [source: RegExp, folders: readonly string[]])[] = [
  [/^services\/(?:auth|trust)\//, ["identity"]],
  [/^services\/delivery\//, ["messaging", "requests"]],
  [/^services\/provisioner\//, ["spaces", "endpoints", "actions", "checkpoints", "pools"]],
  [/^coding\//, ["coding"]],
  [/^coding\/cli\/triggers\//, ["webhooks"]],
  [/^services\/manager\//, ["agents"]],
  [/^services\/manager\/runner\/|^shared\/agents\/programs\//, ["agent-programs"]],
  [/^services\/manager\/runner\//, ["requests"]],
  [/^services\/workflow\//, ["workflows"]],
  [/^services\/serving\//, ["serving"]],
  [/^services\/a2a\/|^services\/delivery\/publications\//, ["a2a"]],
  [/^(?:launcher|shared\/local)\//, ["launcher", "spaces"]],
  [/^(?:cli\/|coding\/)?console\//, ["console", "browser", "coding/browser"]],
  [
    /^(?:deploy|(?:coding\/)?cli\/deployment|launcher\/container)\/|^(?:Dockerfile|docker-compose\.yml|include\.yml)$/,
    ["deploy", "container"],
  ],
  [/^scripts\/build\/(?:loaders\/)?image\.ts$/, ["container"]],
  [/^shared\/(?:core|daemon|sdk)\//, ["cluster"]],
  [/^shared\/(?:sdk|endpoints)\//, ["conformance"]],
  [/^(?:shared\/[\w-]+|coding)\/(?:contract|rows|permissions)\b/, ["upgrade"]],
  [/^shared\/workflows\/language\//, ["fuzz"]],
  [/^cli\/(?:core\/|[\w-]+\.\w+$)/, ["cli"]],
  [/^(?:exports|scripts\/(?:build|client))\b|^package(?:-lock)?\.json$/, ["package"]],
  [/^scripts\//, ["scripts"]],
  [/^site\/|^scripts\/site\b|^docs\/README\.md$/, ["site"]],
  [/^(?:docs|examples)\/|^README\.md$/, ["docs"]],
];

/** Returns paths such as `test/pools/`. A changed test file selects only itself. */
export function affectedPaths(changed: readonly string[]): string[] {
  const paths = changed.flatMap((file) => {
    if (file.endsWith(".test.ts")) return [file];
    const sameName = /^(?:shared|cli|test\/support|test)\/([\w-]+)\//.exec(file)?.slice(1) ?? [];
    const others = AFFECTED.flatMap(([source, folders]) => (source.test(file) ? folders : []));
    return [...sameName, ...others].map((folder) => `test/${folder}/`);
  });
  return [...new Set(paths)].toSorted();
}

/** Includes changes that are not committed, and new files. */
export const changedSince = (commit: string): string[] => [
  ...execaSync({ lines: true })`git diff --name-only --no-renames --merge-base ${commit} --`.stdout,
  ...execaSync({ lines: true })`git ls-files --others --exclude-standard`.stdout,
];
