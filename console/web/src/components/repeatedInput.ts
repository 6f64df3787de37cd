/** The controls that run an action or uncover other controls. Sort buttons are exempt, because users click them quickly. */
const actions = 'button:not(.o-sort), a, [role=menuitem], [role=option], .o-immediate'

function ignore(event: Event) {
  event.preventDefault()
  event.stopImmediatePropagation()
}

/**
 * Makes a double click on a button, or a held Enter key, act once. Disabling a busy button is not
 * enough: the action can finish between the clicks, and the second click can hit a control that the
 * first one has revealed.
 */
export function ignoreRepeatedInput() {
  let startedOnAction = false

  const onClick = (event: MouseEvent) => {
    // `detail` counts the clicks of a series. It is 0 for clicks from the keyboard and scripts.
    if (event.detail === 1) {
      startedOnAction = event.target instanceof Element && event.target.closest(actions) !== null
    } else if (event.detail > 1 && startedOnAction) {
      ignore(event)
    }
  }

  const onKeyDown = (event: KeyboardEvent) => {
    const insertsLine = event.target instanceof HTMLTextAreaElement
    if (event.repeat && event.key === 'Enter' && !insertsLine) ignore(event)
  }

  window.addEventListener('click', onClick, { capture: true })
  window.addEventListener('keydown', onKeyDown, { capture: true })
}
