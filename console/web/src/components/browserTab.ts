import t from '#text/shell'

// The title and the icon of the browser tab.

const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')
const plainIcon = icon?.href ?? ''
const markedIcon = plainIcon.replace('%3C/svg%3E', encodeURIComponent('<circle cx="23" cy="23" r="9" fill="#e00"/></svg>'))

let title = 'Ostraka'
let marked = false

function update() {
  document.title = marked ? t.attention(title) : title
}

export function setTabTitle(page: string) {
  title = page + ' · Ostraka'
  update()
}

/** Adds or removes the mark that shows that something needs attention. */
export function markTab(attention: boolean) {
  marked = attention
  update()
  if (icon) icon.href = attention ? markedIcon : plainIcon
}
