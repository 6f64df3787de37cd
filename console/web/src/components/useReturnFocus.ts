import { useEffect } from 'react'

/** Moves the focus to the page's list, or else to the page, when a dialog is unmounted and the control that opened it no longer exists. */
export function useReturnFocus() {
  useEffect(
    () => () => {
      if (document.activeElement !== document.body) return
      const target = document.querySelector<HTMLElement>('.o-virtual-list [tabindex="0"]') ?? document.getElementById('page')
      target?.focus({ preventScroll: true })
    },
    [],
  )
}
