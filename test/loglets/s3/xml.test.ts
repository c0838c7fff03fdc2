import { expect, it } from 'vitest'
import { escapeXml, textOf, textsOf } from '../../../loglets/s3/xml.ts'

it('finds the texts of elements by name', () => {
  const xml = '<A xmlns="x"><Key>1</Key><Keys>2</Keys><Key>3</Key><Empty/><Key></Key></A>'
  expect(textsOf(xml, 'Key')).toEqual(['1', '3', ''])
  expect(textOf(xml, 'Absent')).toBeUndefined()
})

it('reads every text that it escapes', () => {
  const text = '<a href="x">&amp;\'\r\n\tü😀</a>'
  expect(textOf(`<Key>${escapeXml(text)}</Key>`, 'Key')).toBe(text)
  expect(textOf('<Key>&lt;&#x41;&#66;&quot;&apos;&gt;&none;&#9999999;</Key>', 'Key')).toBe(
    '<AB"\'>&none;&#9999999;',
  )
})
