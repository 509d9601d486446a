// The widths of elements and texts.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Tracks the width of an element, unless it is given. */
export function useWidth<E extends HTMLElement>(given?: number) {
  const ref = useRef<E>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element || given !== undefined) return;
    setWidth(element.clientWidth);
    // A hidden element has no width; keep the last one so that its chart is not discarded.
    const observer = new ResizeObserver(() => setWidth((before) => element.clientWidth || before));
    observer.observe(element);
    return () => observer.disconnect();
  }, [given]);
  return [ref, given ?? width] as const;
}

let ruler: CanvasRenderingContext2D | null | undefined;

/** The width of a text in pixels. Digits have equal widths on the page, so each is measured as a zero. */
export function widthOf(text: string, size: number, weight = 400): number {
  ruler ??= document.createElement('canvas').getContext('2d');
  if (!ruler) return text.length * size * 0.6;
  const font = `${weight} 100px system-ui, sans-serif`;
  if (ruler.font !== font) ruler.font = font;
  return (ruler.measureText(text.replace(/\d/g, '0')).width * size) / 100;
}
