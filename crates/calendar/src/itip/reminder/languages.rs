//! The words of reminder mail in each language of the app.
//!
//! The labels are those of the catalogues in `ui/languages`, and a test keeps them equal. Names and patterns follow Unicode's CLDR.

/// The words and patterns of one language.
pub(super) struct Language {
    pub(super) tag: &'static str,
    /// The region that a browser assumes for the tag alone.
    pub(super) usual_region: &'static str,
    /// The pattern of a date.
    pub(super) date: &'static str,
    /// The separator between a date and its time.
    pub(super) before_time: &'static str,
    /// The patterns of a time before noon and after noon, on a clock with twelve hours.
    pub(super) day_halves: [&'static str; 2],
    /// The names of the weekdays from Monday on, separated by spaces.
    pub(super) weekdays: &'static str,
    /// The names of the months from January on, separated by spaces.
    pub(super) months: &'static str,
    /// The separator between a label and its value.
    pub(super) colon: &'static str,
    pub(super) reminder: &'static str,
    pub(super) no_title: &'static str,
    pub(super) when: &'static str,
    pub(super) all_day: &'static str,
    pub(super) location: &'static str,
    pub(super) join: &'static str,
}

/// The regions that prefer a clock with twelve hours.
pub(super) const TWELVE_HOUR_REGIONS: &str = "\
    AE AG AL AR AS AU BB BD BH BM BN BO BS BT CA CL CO CR CU CY DJ DM DO DZ EC EG EH ER ET FJ FM GD GH GM GR GT GU GY HK HN \
    IN IQ JM JO KH KI KN KP KR KW KY LB LC LR LS LY MH MO MP MR MW MX MY NA NI NZ OM PA PE PG PH PK PR PS PW PY QA SA SB SD \
    SG SL SO SS SV SY SZ TC TD TN TO TT TW UM US UY VC VE VG VI VU WS YE ZM 419";

/// The regions whose English has the month before the day.
pub(super) const MONTH_FIRST_REGIONS: &str = "AS CA GU MH MP PH PR UM US VI";

pub(super) const LANGUAGES: [&Language; 6] = [&ENGLISH, &ARABIC, &GERMAN, &SPANISH, &FRENCH, &JAPANESE];

pub(super) const ENGLISH: Language = Language {
    tag: "en",
    usual_region: "US",
    date: "{weekday}, {day} {month} {year}",
    before_time: ", ",
    day_halves: ["{time} AM", "{time} PM"],
    weekdays: "Monday Tuesday Wednesday Thursday Friday Saturday Sunday",
    months: "January February March April May June July August September October November December",
    colon: ": ",
    reminder: "Reminder",
    no_title: "No title",
    when: "When",
    all_day: "All day",
    location: "Location",
    join: "Join the meeting",
};

const ARABIC: Language = Language {
    tag: "ar",
    usual_region: "EG",
    date: "{weekday}، {day} {month} {year}",
    before_time: "، ",
    day_halves: ["{time} ص", "{time} م"],
    weekdays: "الاثنين الثلاثاء الأربعاء الخميس الجمعة السبت الأحد",
    months: "يناير فبراير مارس أبريل مايو يونيو يوليو أغسطس سبتمبر أكتوبر نوفمبر ديسمبر",
    colon: ": ",
    reminder: "التذكير",
    no_title: "بلا عنوان",
    when: "الوقت",
    all_day: "طوال اليوم",
    location: "المكان",
    join: "الانضمام إلى الاجتماع",
};

const GERMAN: Language = Language {
    tag: "de",
    usual_region: "DE",
    date: "{weekday}, {day}. {month} {year}",
    before_time: ", ",
    day_halves: ["{time} AM", "{time} PM"],
    weekdays: "Montag Dienstag Mittwoch Donnerstag Freitag Samstag Sonntag",
    months: "Januar Februar März April Mai Juni Juli August September Oktober November Dezember",
    colon: ": ",
    reminder: "Erinnerung",
    no_title: "Ohne Titel",
    when: "Wann",
    all_day: "Ganztägig",
    location: "Ort",
    join: "An Besprechung teilnehmen",
};

const SPANISH: Language = Language {
    tag: "es",
    usual_region: "ES",
    date: "{weekday}, {day} de {month} de {year}",
    before_time: ", ",
    day_halves: ["{time} a. m.", "{time} p. m."],
    weekdays: "lunes martes miércoles jueves viernes sábado domingo",
    months: "enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre",
    colon: ": ",
    reminder: "Recordatorio",
    no_title: "Sin título",
    when: "Cuándo",
    all_day: "Todo el día",
    location: "Ubicación",
    join: "Unirse a la reunión",
};

const FRENCH: Language = Language {
    tag: "fr",
    usual_region: "FR",
    date: "{weekday} {day} {month} {year}",
    before_time: ", ",
    day_halves: ["{time} AM", "{time} PM"],
    weekdays: "lundi mardi mercredi jeudi vendredi samedi dimanche",
    months: "janvier février mars avril mai juin juillet août septembre octobre novembre décembre",
    colon: "\u{a0}: ",
    reminder: "Rappel",
    no_title: "Sans titre",
    when: "Quand",
    all_day: "Toute la journée",
    location: "Lieu",
    join: "Rejoindre la réunion",
};

const JAPANESE: Language = Language {
    tag: "ja",
    usual_region: "JP",
    date: "{year}年{month}{day}日{weekday}",
    before_time: " ",
    day_halves: ["午前{time}", "午後{time}"],
    weekdays: "月曜日 火曜日 水曜日 木曜日 金曜日 土曜日 日曜日",
    months: "1月 2月 3月 4月 5月 6月 7月 8月 9月 10月 11月 12月",
    colon: ": ",
    reminder: "リマインダー",
    no_title: "タイトルなし",
    when: "日時",
    all_day: "終日",
    location: "場所",
    join: "会議に参加",
};
