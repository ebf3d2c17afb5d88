/** How long a tool call may wait. It is below the 60 s after which MCP clients commonly give up. */
export const MAX_WAIT_SECONDS = 45;
