/**
 * The questions of the benchmark `answers`, which are model-labelled. Do not tune a prompt on them.
 *
 * No question contains its own answer, so a model that repeats its prompt scores nothing.
 */

export type Question = { readonly text: string; readonly accepted: readonly string[] };

const question = (text: string, ...accepted: string[]): Question => ({ text, accepted });

export const QUESTIONS: readonly Question[] = [
  question("What is the capital of Japan?", "Tokyo"),
  question("What is the capital of Italy?", "Rome"),
  question("What is the capital of Egypt?", "Cairo"),
  question("What is the capital of Russia?", "Moscow"),
  question("In which country is the Taj Mahal?", "India"),
  question("In which city is Big Ben?", "London"),
  question("On which continent is Kenya?", "Africa"),
  question("What is the largest ocean on Earth?", "Pacific"),
  question("What is the highest mountain in the world?", "Everest"),
  question("Which language do most people in Brazil speak?", "Portuguese"),
  question("Which planet is known as the Red Planet?", "Mars"),
  question("What is the largest planet in the solar system?", "Jupiter"),
  question("What is the chemical formula of water?", "H2O", "H₂O"),
  question("Which gas do plants absorb from the air?", "carbon dioxide", "CO2"),
  question("Which organ pumps blood through the body?", "heart"),
  question("Which force makes an apple fall to the ground?", "gravity", "gravitational"),
  question("What is the fastest land animal?", "cheetah"),
  question("Which insects make honey?", "bee", "bees", "honeybee", "honeybees"),
  question("Who wrote Romeo and Juliet?", "Shakespeare"),
  question("Who painted the Mona Lisa?", "Leonardo", "Vinci"),
  question("Who developed the theory of relativity?", "Einstein"),
  question("Who was the first president of the United States?", "Washington"),
  question("Who was the first person to walk on the Moon?", "Armstrong"),
  question("In which year did World War II end?", "1945"),
  question("How many days are in a week?", "7", "seven"),
  question("How many legs does a spider have?", "8", "eight"),
  question("What is 6 times 7?", "42", "forty-two"),
  question("What is the opposite of hot?", "cold"),
  question("What is the plural of child?", "children"),
  question("Which day comes after Monday?", "Tuesday"),
  question("What does CPU stand for?", "central processing unit"),
  question("Which company makes the iPhone?", "Apple"),
  question('Who wrote the novel "Pride and Prejudice"?', "Austen"),
  question('Translate "thank you" into Spanish.', "gracias"),
  question("I am planning a trip to Greece.\nWhat is its capital?", "Athens"),
  question("My daughter needs help with her homework.\nWhich planet is closest to the Sun?", "Mercury"),
  question("A customer writes from Tokyo.\n\nWhich currency is used in Japan?", "yen"),
  question("Here is a list:\n- Berlin\n- Munich\n- Hamburg\nIn which country are these cities?", "Germany"),
  question('def greet(name):\n    print("Hello", name)\n\nWhich programming language is this?', "Python"),
  question("I have two paints, blue and yellow.\nWhich color do I get if I mix them?", "green"),
];

/** The words of a text in lower case, with a space before and after each. */
const wordsOf = (text: string): string => ` ${(text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []).join(" ")} `;

/** An answer is right if it has an accepted phrase as whole words. */
export const isRight = ({ accepted }: Question, answer: string): boolean =>
  accepted.some((phrase) => wordsOf(answer).includes(wordsOf(phrase)));
