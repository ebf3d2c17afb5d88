/**
 * Reads from a reviewer's answer whether the review happened. The built-in workflows import this file, so it may use only
 * the workflow language.
 */

/** Such as "I could not review this: …" or "Unable to read the diff.", but not "I could not review the image". */
const COULD_NOT_REVIEW =
  /^(?:\w+[,:] )?(?:I(?: was| am|'m)? )?(?:could ?not|couldn't|can ?not|can't|unable to|not able to) (?:review|read|access|inspect)(?: (?:this|it|anything|(?:this|the) (?:changes?|diff|code|repository|pull request)))?(?:$|[.,:;]| (?:because|as|since|at all)\b)/i;

/**
 * The field `reviewed` decides. It cannot be required, because a reviewer may give only `approved` and `feedback`, so without
 * it the usual English words count. Returns undefined if the answer does not say.
 */
export function hasReviewed({ reviewed, feedback }: Readonly<Record<string, unknown>>): boolean | undefined {
  if (reviewed === true || reviewed === "true") return true;
  if (reviewed === false || reviewed === "false") return false;
  const start = String(feedback).trim().slice(0, 200).replaceAll("’", "'");
  return COULD_NOT_REVIEW.test(start) ? false : undefined;
}
