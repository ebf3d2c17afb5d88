/** Python projects. */
import { join } from "node:path";
import { PYTHON_FILES } from "../../../setup/python-project.ts";
import type { Ecosystem } from "../../../setup/site.ts";
import { buildExtensions } from "./build.ts";
import { installPython } from "./install.ts";
import { findPythonLeaks } from "./leaks.ts";

export const python: Ecosystem = {
  files: PYTHON_FILES,
  install: installPython,
  build: buildExtensions,
  leaks: findPythonLeaks,
  variables(site) {
    if (!site.tracked.some((path) => path.endsWith(".py"))) return {};
    const caches = {
      UV_CACHE_DIR: join(site.scratch, "uv"),
      PIP_CACHE_DIR: join(site.scratch, "pip"),
      POETRY_CACHE_DIR: join(site.scratch, "poetry"),
    };
    // Bytecode would hide an edit that keeps a file's size and is made within the same second.
    return { PYTHONDONTWRITEBYTECODE: "1", UV_LINK_MODE: "copy", ...(site.isSandboxed && caches) };
  },
};
