// The site's search. It replaces Zensical's worker, which finds only the sections that have every word
// of a query, in exactly that form. Most queries for a task have a word that its section lacks. This
// one ranks the sections by the stems that they share with the query.

import MiniSearch from "minisearch";
import { stemmer } from "stemmer";

/** @typedef {{title: string, path: string[], text: string}} Section One entry of search.json. Its fields are HTML. */

// These are the types of the messages between Zensical's page and its worker.
const LOAD = 0;
const READY = 1;
const QUERY = 2;
const RESULTS = 3;

const MAX_RESULTS = 30;

// A section ranks higher with each word of the query that it has, so these words must not count.
const FILLERS = new Set("a an and are can do does for from how i in is it my of on or the to what why with".split(" "));

/**
 * Returns the words of some HTML, with their positions.
 * @param {string} html
 */
function wordsOf(html) {
  return [...html.matchAll(/<[^>]*>|&\w+;|(?<word>[\p{L}\p{N}]+)/gu)].filter((match) => match.groups?.word);
}

/** @param {string} word */
function stemOf(word) {
  const lower = word.toLowerCase();
  return FILLERS.has(lower) ? null : stemmer(lower);
}

const index = new MiniSearch({
  fields: ["title", "path", "text"],
  tokenize: (html) => wordsOf(html).map((match) => match[0]),
  processTerm: stemOf,
  searchOptions: {
    boost: { title: 3 },
    prefix: (_, place, stems) => place === stems.length - 1, // The last word may be half typed.
    fuzzy: (stem) => (stem.length > 5 ? 1 : false),
  },
});

/** @type {Section[]} */
let sections = [];

/**
 * Tells the page which words of a field to highlight.
 * @param {Section} section
 * @param {"title" | "text"} field
 * @param {string[]} stems
 */
function highlight(section, field, stems) {
  const ranges = wordsOf(section[field])
    .filter((match) => stems.includes(stemOf(match[0]) ?? ""))
    .map((match) => ({ start: match.index, end: match.index + match[0].length, value: match[0].length }));
  return { field, value: { highlight: { ranges } } };
}

/** @param {string} query */
function search(query) {
  const hits = index.search(query).slice(0, MAX_RESULTS);
  const items = hits.map(({ id, terms }) => ({
    id,
    matches: [highlight(sections[id], "title", terms), highlight(sections[id], "text", terms)],
  }));
  return { items, pagination: { total: items.length } };
}

self.onmessage = ({ data: { type, data } }) => {
  if (type === LOAD) {
    sections = data.items;
    index.addAll(sections.map((section, id) => ({ ...section, id })));
    self.postMessage({ type: READY });
  } else if (type === QUERY) {
    self.postMessage({ type: RESULTS, data: search(data.input) });
  }
};
