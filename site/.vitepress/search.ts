// The options of the search, which runs in the browser. VitePress sends the functions there as text, so they use nothing
// from outside themselves.

import type { DefaultTheme } from "vitepress";

/** Reduces a word of a page or a question to the stem of the manual's own term. */
const processTerm = (term: string): string | null => {
  const word = term.toLowerCase();
  const stopWords =
    "a an and are at by can do does for from has how i if in is it my of on or the to was what why with";
  if (stopWords.split(" ").includes(word)) return null;
  const synonyms: readonly (readonly [RegExp, string])[] = [
    [/^(loses?|losing|loss)$/, "lost"],
    [/^(rotat(e|es|ed|ing|ion)|renewals?)$/, "renew"],
    [/^certs?$/, "certificate"],
    [/^postgres$/, "postgresql"],
    [/^k8s$/, "kubernetes"],
  ];
  const usual = synonyms.find(([pattern]) => pattern.test(word))?.[1] ?? word;
  return usual.replace(/(?<=..[^s])s$/, "").replace(/(?<=...)(ing|ness|ed|e)$/, "");
};

/** Pages that solve a problem for every reader come first. Special cases, internals and the past come last. */
const boostDocument = (address: string): number => {
  if (/\/(TROUBLESHOOTING|RECIPES|QUEUES|PIPELINES|LEADER-TRAFFIC|RUNBOOK)\./.test(address)) return 1.6;
  return /\/internals\/|\/migration\/|\/reference\/|CONTRIBUTING|CHANGELOG/.test(address) ? 0.5 : 1;
};

export const search: DefaultTheme.LocalSearchOptions = {
  // Skips source files before they are highlighted.
  _render: (markdown, env, parser) => (markdown.startsWith("---\nsearch: false") ? "" : parser.render(markdown, env)),
  miniSearch: {
    options: { processTerm },
    searchOptions: {
      boost: { title: 5, titles: 2, text: 1 },
      boostDocument,
      // A short word is too near to many others.
      fuzzy: (term) => (term.length > 5 ? 0.2 : false),
      prefix: (_term, position, terms) => position === terms.length - 1,
      // Each completion adds to the score, and "lock" has hundreds: every metric begins with it.
      weights: { prefix: 0.1, fuzzy: 0.45 },
    },
  },
};
