/**
 * Resolves relative imports of TypeScript files by their URL alone. For each of the thousands of imports that a test
 * file reaches, Node would otherwise inspect the file and read package.json, which is a third of the time to load it.
 */
import { registerHooks } from "node:module";

const RELATIVE_SOURCE = /^\.\.?\/.*\.ts$/;

registerHooks({
  resolve: (specifier, context, next) =>
    RELATIVE_SOURCE.test(specifier) && context.parentURL?.endsWith(".ts") === true
      ? { url: new URL(specifier, context.parentURL).href, format: "module-typescript", shortCircuit: true }
      : next(specifier, context),
});
