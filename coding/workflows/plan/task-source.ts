/** The program that each task runs. `cotal do --plan` replaces this file in the plan's stored source. */
export const TASK_SOURCE: string | null = null;
