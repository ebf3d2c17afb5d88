/** What the commands of someone else's code see of the directories in which people keep their files. */
import { isAbsolute, join } from "node:path";
import { isToolchainVariable } from "../../../shared/agents/programs/toolchain-variables.ts";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { installationsOnPath } from "../../../shared/agents/sandbox/toolchains.ts";
import { isWithin } from "../../../shared/core/paths.ts";

/** These are empty for such a command, like the home directory. */
export const PERSONAL_DIRECTORIES = ["/home", "/mnt", "/media", "/srv"];

/** Where the languages' tools install themselves and their packages by default. Each line is separated by spaces. */
const TOOLCHAINS = [
  ".gitconfig .config/git/config .config/git/ignore .local/lib .local/share/mise .config/mise .asdf .tool-versions",
  ".nvm .volta .bun .deno .local/share/fnm .local/share/pnpm .cache/node/corepack .cache/ms-playwright",
  ".pyenv .local/pipx .local/share/pipx .local/share/uv/python .local/share/uv/tools .local/share/pypoetry/venv",
  ".cargo .rustup go/pkg go/bin sdk .rbenv .gem .local/share/gem .dotnet .nuget/packages",
  ".sdkman .m2/repository .m2/wrapper .gradle/caches .gradle/jdks .gradle/wrapper",
].flatMap((line) => line.split(" "));

type Place = { readonly home: string; readonly secrets: readonly string[]; readonly writable: readonly string[] };

/** Lists the installed tools. None of the paths contains the home directory or a secret, or can be changed by the code. */
export function toolchainPaths(envs: readonly NodeJS.ProcessEnv[], { home, secrets, writable }: Place): string[] {
  const personal = [home, ...secrets];
  const named = envs
    .flatMap((env) => Object.entries(env))
    .flatMap(([name, value = ""]) => (isToolchainVariable(name) ? value.split(":") : []))
    .filter((path) => isAbsolute(path) && !writable.some((each) => isWithin(each, path)));
  const paths = [...TOOLCHAINS.map((name) => join(home, name)), ...named].filter(
    (path) => !personal.some((each) => isWithin(realPath(path), each)),
  );
  return [...paths, ...envs.flatMap((env) => installationsOnPath(env["PATH"], personal, writable))];
}
