// The lineage of a function's result, from those of its arguments.

import { findNamed } from '../lineage/columns.ts'
import { integerOf, type Node, stringOf } from '../syntax/nodes.ts'
import {
  innerStrings,
  type Lineage,
  lineageOf,
  mergeLineages,
  mergeStrings,
  plainJson,
  type ScopeColumn,
  unknownStrings,
} from './lineage.ts'

/** Their result has some of the items of their first argument. */
const sublistFunction =
  /^((list_|array_)?filter|(list|array)_(reverse|slice|(reverse_)?sort|distinct|select|where|intersect|pop_\w+))$/
const itemFunction =
  /^(list_(first|last|any_value|min|max|mode|element)|(list|array|struct)_extract|map_extract_value)$/
const valueFunction = /^(any_value|arbitrary|first|last|(first|last|nth)_value|mode|median|nullif)$/
const textFunction =
  /^(\|\||concat(_ws)?|[lr]?trim|(regexp_)?replace|translate|upper|lower|format|printf)$/
const substringFunction = /^(substr(ing)?|left|right|split_part|list_slice|regexp_extract)$/
const splitFunction =
  /^((str_|string_)?split(_regex)?|(string|regexp_split)_to_array|regexp_extract_all)$/
export const transformFunction = /^((list|array)_(transform|apply)|apply)$/
export const concatFunction = /^(\|\||(list|array)_(con)?cat)$/
export const appendFunction = /^(list|array)_(append|prepend|push_back|push_front)$/
export const argFunction = /^(arg_?(min|max)(_null)?|(min|max)_by)$/

/** The operands must have been visited. */
export function resultLineage(
  call: Node,
  name: string,
  operands: readonly Node[],
): Lineage | undefined {
  const all = operands.map(lineageOf)
  const [first = {}, second, third] = all
  if (/^(list|array_agg|(list|array)_value)$/.test(name)) return { items: mergeLineages(all) }
  if (/^(struct_pack|row)$/.test(name)) return { members: namedArguments(call) }
  if (/^struct_(insert|update)$/.test(name) && first.members !== undefined) {
    const [members, added] = [first.members, namedArguments(call).slice(1)]
    return {
      members: [
        ...members.map(each => findNamed(added, each.name) ?? each),
        ...added.filter(each => !findNamed(members, each.name)),
      ],
    }
  }
  if (name === 'list_zip') {
    return { items: { members: all.flatMap(({ items }) => (items ? { ...items, name: '' } : [])) } }
  }
  if (name === 'map_entries')
    return { items: { members: [{ name: 'key' }, { ...first.values, name: 'value' }] } }
  if (name === 'map_from_entries') return { values: first.items?.members?.[1] }
  if (name.endsWith('reduce'))
    return mergeLineages([
      third ?? first.items,
      lineageOf(operands[1]?.['expr'] as Node | undefined),
    ])
  if (name === 'map') return { values: second?.items }
  if (/^(map_values|map_extract|element_at)$/.test(name)) return { items: first.values }
  if (name === 'flatten' || (/^un(nest|list)$/.test(name) && second === undefined)) {
    return first.items
  }
  if (itemFunction.test(name)) return partLineage(first, operands[1] ?? {})
  if (valueFunction.test(name) || (sublistFunction.test(name) && first.items)) return first
  if (/^(min|max)$/.test(name)) return second ? { items: first } : first
  if (argFunction.test(name)) return third ? { items: first } : first
  if (/^(least|greatest)$/.test(name)) return mergeLineages(all)
  if (transformFunction.test(name)) {
    return { items: lineageOf(operands[1]?.['expr'] as Node | undefined) }
  }
  if (concatFunction.test(name) && all.some(({ items }) => items)) return mergeLineages(all)
  if (appendFunction.test(name)) {
    return {
      items: mergeLineages(
        name.endsWith('prepend') ? [first, second?.items] : [first.items, second],
      ),
    }
  }
  if (/^(->>|json_extract(_string|_path(_text)?)?)$/.test(name)) {
    return jsonPathLineage(first, operands[1] ?? {}, /(>|string|text)$/.test(name))
  }
  if (/^(json|to_json|json_(object|array|merge_patch|group_\w+))$/.test(name)) return plainJson
  const isPart = substringFunction.test(name) || splitFunction.test(name)
  // With a list of names, `regexp_extract` returns a struct.
  if ((!isPart && !textFunction.test(name)) || third?.items) return undefined
  const strings = mergeStrings(all.map(each => each.strings))
  const result = strings && { strings: { ...strings, isUnchecked: true, isComputed: true, isPart } }
  return result && splitFunction.test(name) ? { items: result } : result
}

/** For `outer[key]` and `outer.key`, unless `outer` is a field. */
export function partLineage(outer: Lineage, key: Node): Lineage | undefined {
  if (outer.isJson) return outer.content ? jsonPathLineage(outer, key, false) : { isJson: true }
  const { items, values, members = [] } = outer
  const name = stringOf(key)
  return (
    items ??
    values ??
    (name === undefined ? members[(integerOf(key) ?? 0) - 1] : findNamed(members, name))
  )
}

/** For `outer->path`, or with `isText`, `outer->>path`. */
export function jsonPathLineage({ field, content }: Lineage, path: Node, isText: boolean): Lineage {
  const text = integerOf(path) === undefined ? stringOf(path) : '$[0]'
  let strings = field ? { origins: field.origins } : (content ?? unknownStrings)
  // Several paths, and a wildcard, give a list.
  const isList = lineageOf(path).items !== undefined || /^\$.*(\*|\.\.)/.test(text ?? '')
  if (text !== undefined && !/^[$/]/.test(text)) strings = innerStrings(strings, text)
  else if (text === undefined || !/^\$(\.\w+|\[[-#\d*]+\])*$/.test(text)) strings = unknownStrings
  else for (const [, name] of text.matchAll(/\.(\w+)|\[/g)) strings = innerStrings(strings, name)
  const lineage = isText ? { strings } : { isJson: true, content: strings }
  return isList ? { items: lineage } : lineage
}

function namedArguments(call: Node): ScopeColumn[] {
  return ((call['arguments'] ?? []) as { name?: string; expression: Node }[]).map(
    ({ name, expression }) => ({
      ...lineageOf(expression),
      name:
        call['function_name'] === 'row'
          ? ''
          : name || ((expression['column_names'] as string[] | undefined)?.at(-1) ?? ''),
    }),
  )
}
