// Runs inside Thunderbird, and does with one CalDAV calendar what its dialogs and buttons do.
const { cal } = ChromeUtils.importESModule('resource:///modules/calendar/calUtils.sys.mjs');

const IGNORED = ['onStartBatch', 'onEndBatch', 'onAddItem', 'onModifyItem', 'onDeleteItem', 'onError', 'onPropertyChanged'];

const calendar = cal.manager.getCalendars().find(({ type }) => type === 'caldav');

function synchronise(remote) {
  return new Promise((resolve) => {
    const observer = {
      QueryInterface: ChromeUtils.generateQI(['calIObserver']),
      onLoad() {
        remote.removeObserver(observer);
        resolve();
      },
    };
    for (const name of IGNORED) observer[name] = () => {};
    remote.addObserver(observer);
    remote.refresh();
  });
}

async function change(before, edit) {
  const after = before.clone();
  edit(after);
  await calendar.modifyItem(cal.itip.prepareSequence(after, before), before);
}

const actions = {
  async connect(url, realm, user, password) {
    const login = Cc['@mozilla.org/login-manager/loginInfo;1'].createInstance(Ci.nsILoginInfo);
    login.init(Services.io.newURI(url).prePath, null, realm, user, password, '', '');
    await Services.logins.addLoginAsync(login);

    const added = cal.manager.createCalendar('caldav', Services.io.newURI(url));
    added.setProperty('username', user);
    added.setProperty('cache.enabled', true);
    cal.manager.registerCalendar(added);
    await synchronise(cal.manager.getCalendarById(added.id));
  },

  async instances(first, end) {
    await synchronise(calendar);
    const filter = Ci.calICalendar.ITEM_FILTER_TYPE_EVENT | Ci.calICalendar.ITEM_FILTER_CLASS_OCCURRENCES;
    const all = await calendar.getItemsAsArray(filter, 0, cal.createDateTime(first), cal.createDateTime(end));
    return all.filter(({ status }) => status !== 'CANCELLED').map(({ title, startDate }) => [title, startDate.nativeTime / 1e6]);
  },

  async add(text) {
    const parser = Cc['@mozilla.org/calendar/ics-parser;1'].createInstance(Ci.calIIcsParser);
    parser.parseString(text);
    await calendar.addItem(parser.getItems()[0]);
  },

  /** The buttons above an invitation in the mail. Without an invitation that needs an answer, those in the calendar. */
  async answer(text, uid, answer) {
    const message = Cc['@mozilla.org/calendar/itip-item;1'].createInstance(Ci.calIItipItem);
    message.init(text);
    message.targetCalendar = calendar;
    const button = await new Promise((resolve) => cal.itip.processItipItem(message, (_item, _status, action) => resolve(action)));
    cal.itip.cleanupItipItem(message);
    if (!button) return change(await calendar.getItem(uid), (event) => (cal.itip.getInvitedAttendee(event).participationStatus = answer));

    await new Promise((resolve, reject) => {
      const onOperationComplete = (_calendar, status, _type, _id, detail) => (status ? reject(new Error(String(detail))) : resolve());
      button({ onOperationComplete }, answer, { responseMode: Ci.calIItipItem.AUTO });
    });
  },

  async move(uid, original, hours) {
    const series = await calendar.getItem(uid);
    const id = cal.createDateTime(original).getInTimezone(series.startDate.timezone);
    await change(series.recurrenceInfo.getOccurrenceFor(id), (instance) => {
      for (const name of ['endDate', 'startDate']) {
        const time = instance[name].clone();
        time.hour += hours;
        instance[name] = time;
      }
    });
  },

  async shorten(uid, until) {
    await change(await calendar.getItem(uid), (series) => {
      series.recurrenceInfo.getRecurrenceItemAt(0).QueryInterface(Ci.calIRecurrenceRule).untilDate = cal.createDateTime(until);
    });
  },

  async remove(uid) {
    await calendar.deleteItem(await calendar.getItem(uid));
  },
};
