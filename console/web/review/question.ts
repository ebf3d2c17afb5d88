/** The question of a change, without the lines in which `do.js` repeats the results that the page shows itself. */

export const shortQuestion = (question: string): string =>
  /^(.*)\nTests: .*\nReview: approved\. /.exec(question)?.[1] ?? question;
