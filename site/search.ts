// The options of the local search, which VitePress passes to MiniSearch.
//
// VitePress sends these functions to the browser as source text, so they cannot use anything outside themselves.

import type { DefaultTheme } from 'vitepress'

export const search: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: {
    options: {
      // A name such as `STORAGE_FULL` or `retention.ms` is indexed both whole and by its words.
      tokenize: text =>
        (
          text.replaceAll(/&#?\w+;/g, ' ').match(/[\p{L}\p{N}]+(?:[._][\p{L}\p{N}]+)*/gu) ?? []
        ).flatMap(name => (/[._]/.test(name) ? [name, ...name.split(/[._]/)] : name)),
      // Drops the filler words of a question, and the plural's `s`.
      processTerm: term =>
        /^(?:an?|are|can|do|does|how|i|in|is|it|my|of|the|to|what|why)$/i.test(term)
          ? null
          : term.toLowerCase().replace(/(?<=^[a-z]{2,}[^su])s$/, ''),
    },
    searchOptions: {
      // A query for such a name finds only that name.
      tokenize: query => query.match(/[\p{L}\p{N}]+(?:[._][\p{L}\p{N}]+)*/gu) ?? [],
      // A short word with a typo is usually another word: lag, log, tag.
      fuzzy: term => (term.length > 5 && !/[._]/.test(term) ? 1 : false),
      boostDocument: (id: string) => {
        if (/\/CHANGELOG\.html|\/docs\/(?:#|$)/.test(id)) return 0.1
        return /\/(?:UPGRADING|CONTRIBUTING)\.html|\/docs\/internals\//.test(id) ? 0.3 : 1
      },
    },
  },
}
