// What is loaded at its first use: components, and the results of requests.
import type { ComponentChildren, FunctionComponent } from 'preact';
import { useMemo } from 'preact/hooks';
import { asError } from './api';
import { t } from './language';
import { loaded, type Loading } from './parts';
import { redraw, useRedraw } from './redraw';

/** Is filled when the promise is settled. */
export function loading<T>(answer: Promise<T> | T): Loading<T> {
  const result: Loading<T> = {};
  Promise.resolve(answer)
    .then(
      (data) => (result.data = data),
      (error: unknown) => (result.error = asError(error)),
    )
    .finally(redraw);
  return result;
}

/** The result of `load`, which runs at first and when an input differs. */
export function useLoaded<T>(load: () => Promise<T> | false | '' | null | undefined, inputs: unknown[]): Loading<T> {
  useRedraw();
  return useMemo(() => {
    const answer = load();
    return answer ? loading(answer) : {};
  }, inputs);
}

export type LazyComponent<P> = ((props: P) => ComponentChildren) & { load: () => Loading<FunctionComponent<P>> };

/** A component that shows the default export of a module. Its `load` fetches that in advance. */
export function lazy<P extends object>(
  importModule: () => Promise<{ default: FunctionComponent<P> }>,
): LazyComponent<P> {
  let module: Loading<FunctionComponent<P>> | undefined;

  const fail = (error: unknown): never => {
    reportError(error);
    throw new Error(t('This part of the page could not be loaded. Reload the page.'));
  };
  const load = () => (module ??= loading(importModule().then((exports) => exports.default, fail)));

  return Object.assign((props: P) => loaded(load(), (Component) => <Component {...props} />), { load });
}
