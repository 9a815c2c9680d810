// Forms from a list of fields.
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { asError, Problem } from './api';
import { classes } from './classes';
import { t } from './language';
import { Failure } from './parts';

export type Value = string | boolean | string[] | File | null | undefined;
export type Values = Record<string, Value>;

/** What a form submits whose fields are all texts. Empty ones are left out. */
export type Texts = Record<string, string>;

export interface Field {
  /** As in the request. */
  name: string;
  label: string;
  /** That of an input; "lines" for a longer text; "words" for a list; "several" for a checkbox for each of the options. */
  type?: string;
  /** Values and their labels. */
  options?: readonly (readonly string[])[];
  /** At first. */
  value?: Value;
  hint?: string;
  isOptional?: boolean;
  /** Whether it shares a line with its neighbour. */
  isHalf?: boolean;
  attributes?: Record<string, unknown>;
  /** Whether it is shown. */
  when?: (values: Values) => unknown;
  /** Other values that change with it. */
  also?: (value: Value, before: Values) => Values;
  /** What is shown after it. */
  below?: (values: Values, set: (changes: Values) => void) => ComponentChildren;
  /** A control of its own in place of the input. */
  control?: (value: Value, set: (value: Value) => void, values: Values) => ComponentChildren;
}

export type Fields = (Field | false | null | undefined)[];

export const Check = ({ label, isOn, set }: { label: string; isOn: boolean; set: (isOn: boolean) => void }) => (
  <label class="check">
    <input type="checkbox" checked={isOn} onChange={() => set(!isOn)} />
    {label}
  </label>
);

interface InputProps {
  field: Field;
  value: Value;
  values: Values;
  set: (value: Value) => void;
  isWrong: boolean;
  below: ComponentChildren;
}

function Control({ field, value, set, isWrong }: InputProps) {
  const { name, type, options } = field;
  const props = {
    id: `field-${name}`,
    name,
    required: !field.isOptional,
    autocomplete: 'off',
    'aria-invalid': isWrong,
    'aria-describedby': field.hint && `hint-${name}`,
    value: typeof value === 'string' ? value : undefined,
    onInput({ target }: Event): void {
      const input = target as HTMLInputElement;
      set(input.files ? input.files[0] : input.value);
    },
    ...field.attributes,
  };

  if (options)
    return (
      <select {...props}>
        {options.map(([option, text]) => (
          <option value={option}>{text}</option>
        ))}
      </select>
    );
  if (type === 'lines') return <textarea rows={5} dir="auto" {...props} />;

  const kind: object = { type: type === 'words' ? undefined : type };
  return <input autocapitalize="none" spellcheck={false} {...kind} {...props} />;
}

function Input(props: InputProps) {
  const { field, value, set, below } = props;
  const { name, label, type, options, hint } = field;
  const note = hint && (
    <p class="muted" id={`hint-${name}`}>
      {hint}
    </p>
  );

  if (type === 'checkbox') return <Check label={label} isOn={Boolean(value)} set={set} />;

  if (type === 'several') {
    const chosen = Array.isArray(value) ? value : [];
    const toggle = (option: string) => (isOn: boolean) =>
      set(isOn ? [...chosen, option] : chosen.filter((other) => other !== option));
    return (
      <fieldset name={name}>
        <legend>{label}</legend>
        {options?.map(([option, text]) => (
          <Check label={text} isOn={chosen.includes(option)} set={toggle(option)} />
        ))}
        {note}
      </fieldset>
    );
  }

  return (
    <div class={classes('field', field.isHalf && 'half')}>
      <label for={`field-${name}`}>
        {label}
        {field.isOptional && !options && <span class="muted"> {t('(optional)')}</span>}
      </label>
      {field.control ? field.control(value, set, props.values) : <Control {...props} />}
      {note}
      {below}
    </div>
  );
}

/** The values for a request: without those that are empty. */
function filledIn(fields: Field[], values: Values): Values {
  const read = ({ name, type = 'text' }: Field): Value => {
    const value = values[name];
    if (typeof value !== 'string') return value;
    if (type === 'words') return value.match(/[^\s,]+/g);
    return type === 'text' ? value.trim() : value;
  };
  return Object.fromEntries(
    fields.map((field) => [field.name, read(field)] as const).filter(([, value]) => value != null && value !== ''),
  );
}

export interface FormProps<V> {
  fields?: Fields;
  action: string;
  isDangerous?: boolean;
  submit: (values: V) => unknown;
  children?: ComponentChildren;
  /** What was entered before the form was last taken out of the page. */
  firstEdits?: Values;
  /** Gets all that was entered so far, and whether any of it differs from the first values. */
  onEdit?: (edits: Values, isChanged: boolean) => void;
}

const textOf = (value: Value): string => (value instanceof File ? value.name : String(value || ''));

/** An empty text, an empty list and an unticked box are all the same as no value. */
const isSame = (a: Value, b: Value): boolean => textOf(a) === textOf(b);

/** If `submit` fails, the form keeps its values, says why, and focuses the field that the server names. */
export function Form<V = Texts>({
  fields = [],
  action,
  isDangerous,
  submit,
  children,
  firstEdits = {},
  onEdit,
}: FormProps<V>) {
  const [edits, setEdits] = useState(firstEdits);
  const [error, setError] = useState<Error | null>(null);
  const [isBusy, setBusy] = useState(false);

  const all = fields.flatMap((field) => field || []);
  const initial = all.map(
    ({ name, type, value, options }) => [name, value ?? (type ? undefined : options?.[0]?.[0])] as const,
  );
  const values: Values = { ...Object.fromEntries(initial), ...edits };
  const shown = all.filter(({ when }) => !when || when(values));

  // A password manager fills in the form and submits it before it is drawn again.
  const latestEdits = useRef(edits);
  function edit(changes: Values): void {
    latestEdits.current = { ...latestEdits.current, ...changes };
    setEdits(latestEdits.current);

    const isChanged = initial.some(
      ([name, first]) => name in latestEdits.current && !isSame(latestEdits.current[name], first),
    );
    onEdit?.(latestEdits.current, isChanged);
  }

  async function onSubmit(event: Event): Promise<void> {
    event.preventDefault();
    if (isBusy) return;

    setBusy(true);
    setError(null);
    try {
      await submit(filledIn(shown, { ...values, ...latestEdits.current }) as V);
    } catch (problem) {
      setError(asError(problem));
      if (problem instanceof Problem) document.getElementById(`field-${problem.field}`)?.focus();
    }
    setBusy(false);
  }

  return (
    <form class="form" method="post" aria-busy={isBusy} onSubmit={onSubmit}>
      {shown.map((field) => (
        <Input
          key={field.name}
          field={field}
          value={values[field.name]}
          values={values}
          isWrong={error instanceof Problem && error.field === field.name}
          below={field.below?.(values, edit)}
          set={(value) => edit({ [field.name]: value, ...field.also?.(value, values) })}
        />
      ))}
      <Failure error={error} />
      <div class="buttons">
        {children}
        <button class={isDangerous ? 'danger' : 'primary'} aria-disabled={isBusy}>
          {action}
        </button>
      </div>
    </form>
  );
}
