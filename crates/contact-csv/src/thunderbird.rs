//! Thunderbird titles its 37 columns in the language of its user, but always has them in the same order.

use crate::{
    columns::{Column, Field},
    rows::Row,
};

const TITLES: &str = "First Name,Last Name,Display Name,Nickname,Primary Email,Secondary Email,Screen Name,Work Phone,Home Phone,\
    Fax Number,Pager Number,Mobile Number,Home Address,Home Address 2,Home City,Home State,Home ZipCode,Home Country,Work Address,\
    Work Address 2,Work City,Work State,Work ZipCode,Work Country,Job Title,Department,Organization,Web Page 1,Web Page 2,\
    Birth Year,Birth Month,Birth Day,Custom 1,Custom 2,Custom 3,Custom 4,Notes";
const SCREEN_NAME: usize = 6;

/// The columns of a header, if it is Thunderbird's. In every language this header ends with four numbered fields and the notes.
pub(crate) fn columns(row: &Row) -> Option<Vec<(usize, Column)>> {
    let mut english = Vec::from_iter(TITLES.split(','));
    // Some versions of Thunderbird lack the column "Screen Name".
    if row.cells.len() + 1 == english.len() {
        english.remove(SCREEN_NAME);
    }
    let [.., one, two, three, four, _] = row.cells.as_slice() else {
        return None;
    };
    let is_numbered = [one, two, three, four]
        .iter()
        .zip('1'..)
        .all(|((_, title), digit)| title.contains(digit) && title.replace(digit, "1") == one.1);
    if row.cells.len() != english.len() || !is_numbered {
        return None;
    }

    let mut columns = Vec::new();
    for ((index, title), english) in row.cells.iter().zip(english) {
        let own = Column::titled(title);
        let by_position = Column::titled(english);
        // Somebody has rearranged the columns, or the table is of another program.
        if matches!(own.field, Field::Given | Field::Family | Field::Email) && own.field != by_position.field
        {
            return None;
        }
        columns.push((
            *index,
            Column {
                title: own.title,
                ..by_position
            },
        ));
    }
    Some(columns)
}
