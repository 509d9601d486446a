// Ignores accidental clicks, so that one gesture changes only one item. Such clicks happen when a list is
// sorted again and puts another item's button under the pointer, or when a button changes its meaning in the
// middle of a double click.

/** The shortest time in which a person can see a new button and decide to click it. */
const REACTION_MS = 400;
/** Matches the elements that stand for one of several items, each with its own buttons. */
const ITEM = 'li, tr, fieldset, .alert-group, .dash-menu';

const buttonOf = ({ target }: Event) =>
  target instanceof Element ? target.closest('main button, dialog button') : null;

const labelOf = (button: Element | null) => button && `${button.ariaLabel} ${button.textContent}`;

function ignore(event: Event) {
  event.preventDefault();
  event.stopPropagation();
}

export function guardClicks() {
  let last: { button: Element | null; label: string | null } = { button: null, label: null };
  let pointer = { x: Number.NaN, y: Number.NaN };
  /** When an element last moved under the pointer while the pointer was at rest. */
  let arrivedMs = Number.NEGATIVE_INFINITY;
  const listen = <K extends keyof WindowEventMap>(type: K, listener: (event: WindowEventMap[K]) => void) =>
    addEventListener(type, listener, true);
  listen('pointermove', ({ clientX: x, clientY: y }) => {
    pointer = { x, y };
    arrivedMs = Number.NEGATIVE_INFINITY;
  });
  listen('pointerover', ({ clientX, clientY, timeStamp }) => {
    if (clientX === pointer.x && clientY === pointer.y) arrivedMs = timeStamp;
  });
  listen('click', (event) => {
    const [button, before] = [buttonOf(event), last];
    // A click that comes from the keyboard has a click count of zero.
    if (event.detail === 0) return;
    if (event.detail === 1) last = { button, label: labelOf(button) };
    if (!button) return;
    const isOfItem = !!button.closest(ITEM);
    const isRepeatable = button === before.button && labelOf(button) === before.label && !isOfItem;
    if (event.detail > 1 ? !isRepeatable : isOfItem && event.timeStamp - arrivedMs < REACTION_MS)
      ignore(event);
  });
  listen('keydown', (event) => event.repeat && event.key === 'Enter' && buttonOf(event) && ignore(event));
}
