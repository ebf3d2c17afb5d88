/** The name of a step, which becomes part of its key. */
import { z } from "zod";

export const StepName = z
  .string()
  .max(64)
  .regex(/^[a-z0-9]+(?:-[a-z0-9]+)*$/, 'expected kebab-case, such as "code-review"');
