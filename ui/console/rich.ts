// Sentences with an element in them, such as a command or a link.
import type { ComponentChildren } from 'preact';

/** Puts each element in the place of its `{name}`. The text comes from `t` without values, so it can have no plurals. */
export const rich = (text: string, elements: Record<string, ComponentChildren>): ComponentChildren =>
  text.split(/\{(\w+)\}/).map((part, index) => (index % 2 ? elements[part] : part));
