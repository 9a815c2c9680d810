// A list of tasks that can be ticked off and edited, for their page and for the panel beside the calendar.
import { Action } from '../shared/action';
import { path, type Row, withQuery } from '../shared/api';
import { dayName, today, ZONE } from '../shared/days';
import { ask } from '../shared/dialog';
import type { Field } from '../shared/form';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { withLinks } from '../shared/links';
import { useWholeList, type WholeList } from '../shared/live';
import { badge, Empty, loaded, type Loading } from '../shared/parts';
import { ofUser } from '../shared/session';
import { showError } from '../shared/toast';
import { canWrite, type Collection, collectionField, differences, LIVE, nameOf, remove, save, titleOf } from './items';

export type Task = Row<'task_list'>;

const FIELDS: Field[] = [
  { name: 'title', label: t('Title'), attributes: { dir: 'auto', autocapitalize: 'sentences' } },
  { name: 'due', label: t('Due'), type: 'date', isOptional: true, isHalf: true },
  {
    name: 'priority',
    label: t('Priority'),
    options: [
      ['none', t('None|priority')],
      ['high', t('High')],
      ['medium', t('Medium')],
      ['low', t('Low')],
    ],
    isHalf: true,
  },
  { name: 'description', label: t('Description'), type: 'lines', isOptional: true },
];

const PRIORITIES = { high: t('High priority'), medium: t('Medium priority'), low: t('Low priority'), none: '' };

export const useTasks = (done: boolean): WholeList<'task_list'> =>
  useWholeList<'task_list'>(withQuery(ofUser('/tasks'), { done, zone: ZONE }), LIVE);

export const isLate = ({ due, done }: Task): boolean => Boolean(due && !done && due.slice(0, 10) < today());

const add = (values: object): Promise<void> => save('POST', ofUser('/tasks'), values, t('Task added.'));

export function addTask(lists: Collection[]): void {
  ask({
    title: t('New task'),
    action: t('Add task'),
    fields: [...FIELDS, collectionField(lists, t('Task list'))],
    submit: add,
  });
}

function TaskItem({ task, lists }: { task: Task; lists: Collection[] }) {
  const { etag, due, done, priority, description, repeats } = task;
  const title = titleOf(task);
  const at = ofUser(path`/tasks/${task.id}`);
  const list = lists.find(({ id }) => id === task.collection);
  const values: Record<string, string | undefined> = {
    title: task.title,
    due: due?.slice(0, 10),
    priority,
    description: description ?? undefined,
  };
  const details = [
    due && t('Due {day}', { day: dayName(due) }),
    repeats && t('Repeats'),
    PRIORITIES[priority],
    list && lists.length > 1 && nameOf(list),
  ];

  function setDone(isDone: boolean, seen?: string): Promise<void> {
    // A task that repeats has moved on to its next day, and is open already.
    const undo = seen && !repeats ? () => setDone(!isDone) : undefined;
    const text = isDone ? t('“{title}” is done.', { title }) : t('“{title}” is open again.', { title });
    return save('PATCH', at, { state: isDone ? 'done' : 'open', etag: seen }, text, undo);
  }

  async function toggle(box: HTMLInputElement): Promise<void> {
    await setDone(!done, etag).catch(showError);
    box.checked = done;
  }

  return (
    <li>
      <div>
        <label>
          <input
            type="checkbox"
            checked={done}
            disabled={!canWrite(list)}
            onChange={({ currentTarget }) => toggle(currentTarget)}
          />
          <bdi>{title}</bdi>
          {isLate(task) && badge(t('Overdue'), 'warning')}
        </label>
        <p class="muted">{details.filter(Boolean).join(' · ')}</p>
        {description && (
          <p class="secondary lines" dir="auto">
            {withLinks(description)}
          </p>
        )}
      </div>
      {canWrite(list) && (
        <div class="buttons">
          <Action
            kind="bare"
            label={t('Edit')}
            title={t('Edit task')}
            action={t('Save')}
            fields={FIELDS.map((field) => ({ ...field, value: values[field.name] }))}
            run={(filled) => save('PATCH', at, { ...differences(values, filled), etag }, t('Task saved.'))}
          />
          <Action kind="bare danger" label={t('Delete')} run={() => remove(task, at, { etag }, t('Task deleted.'))} />
        </div>
      )}
    </li>
  );
}

/** A title and Enter make a task. The field is free for the next one at once, and gets the title back if that fails. */
function QuickTask() {
  function onKeyDown(event: KeyboardEvent): void {
    const input = event.target as HTMLInputElement;
    const title = input.value.trim();
    if (event.key !== 'Enter' || event.isComposing || !title) return;

    input.value = '';
    add({ title }).catch((error: unknown) => {
      input.value ||= title;
      showError(error);
    });
  }

  return (
    <div class="search">
      <Icon name="write" />
      <input
        aria-label={t('New task')}
        placeholder={t('New task')}
        enterkeyhint="done"
        autocomplete="off"
        onKeyDown={onKeyDown}
      />
    </div>
  );
}

export function TaskList({ tasks, lists, isDone }: { tasks: Loading<Task[]>; lists: Collection[]; isDone: boolean }) {
  const none = (
    <Empty title={isDone ? t('No completed tasks') : t('No open tasks')}>
      <p>{t('Tasks that you add here or on your devices appear in both places.')}</p>
    </Empty>
  );

  return (
    <div class="task-list">
      {!isDone && <QuickTask />}
      {loaded(tasks, (rows) =>
        rows.length ? (
          <ul class="items">
            {rows.map((task) => (
              <TaskItem key={task.id} task={task} lists={lists} />
            ))}
          </ul>
        ) : (
          none
        ),
      )}
    </div>
  );
}
