/** Formats command lines as an "Examples" section for Commander's `addHelpText`. */
export function examples(...commands: readonly string[]): string {
  return ["", "Examples:", ...commands.map((command) => `  cotal ${command}`)].join("\n");
}
