/** Selects the managers that work on one repository, in a space that serves several. */
import { z } from "zod";

/** `owner/name`, or a clone URL. */
export const RepositoryName = z.string().min(1).max(2000);
