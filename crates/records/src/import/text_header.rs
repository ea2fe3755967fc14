//! Checks the header of a file whose columns are all text.
//!
//! In other files, a header that is read as data does not fit the type of its column. Here a title, the header and
//! the data can look alike, so a row is accepted as the header only if something distinguishes it from the next one.

use super::error::{Fix, InvalidFile};
use super::options::quoted;
use super::rows::Row;
use super::text_rows::is_usual_marker;

/// Frequent last words of column names.
const COMMON_NAMES: &str = "id,key,value,name,firstname,lastname,surname,username,title,description,text,message,\
                            comment,note,notes,type,category,status,code,sku,label,email,mail,phone,url,address,\
                            street,zip,city,state,region,country,language,company,department,role,customer,product,size";

/// Checks that the first of `rows` is the header, and neither a title nor data.
pub(super) fn check(rows: &[Row]) -> Result<(), InvalidFile> {
    let [header, next, rest @ ..] = rows else { return Ok(()) };
    if is_header(header, next, rest) {
        return Ok(());
    }
    let (column, cell) = header.filled().next().unwrap_or_default();
    let cause = format!(
        "{} can be a column name, a title or data, because all columns are text; use --header-line {} if this row is \
         the header, --header-line {} if the next row is, or --columns A,B,… if there is none",
        quoted(cell),
        header.line,
        next.line
    );
    let likelier = if common_names(next) > common_names(header) { next } else { header };
    Err(InvalidFile::in_cell(header.line, column, "", cause).fixed_by(Fix::HeaderLine(likelier.line)))
}

fn is_header(header: &Row, next: &Row, rest: &[Row]) -> bool {
    let recurs = |(i, cell): (usize, &str)| rest.iter().any(|row| row.cell(i).trim() == cell);
    // A cell without a digit or an `@`, above cells that all have one.
    let is_label = |(i, cell): (usize, &str)| {
        rest.len() > 1 && !resembles_data(cell) && rest.iter().all(|row| resembles_data(row.cell(i)))
    };
    let (names, names_in_next) = (common_names(header), common_names(next));
    let is_data = |(i, cell): (usize, &str)| {
        cell.rfind('@').is_some_and(|at| at > 0) || cell == next.cell(i).trim() || recurs((i, cell))
    };
    // A title such as `Company,Acme` has a common name in only half of its cells.
    // Programs that quote all text, including Ottla's export, write a header and no title.
    if names > names_in_next && names * 2 > header.filled().count()
        || header.is_quoted() && names >= names_in_next && !header.filled().any(is_data)
    {
        return true;
    }
    if names_in_next > 0 && names_in_next >= names
        || next.filled().any(|cell| is_label(cell) && !is_usual_marker(cell.1))
        || header.filled().any(is_data)
    {
        return false;
    }
    // A title rarely has three cells.
    header.filled().count() > 2 && !header.filled().all(|(_, cell)| resembles_data(cell))
        || header.filled().all(|(_, cell)| cell.starts_with(char::is_lowercase) && !cell.contains(' '))
        || next.filled().any(recurs)
        || next.filled().any(|(i, cell)| resembles_data(cell) && is_label((i, header.cell(i))))
}

fn resembles_data(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit() || c == '@')
}

/// The number of cells that end with one of [`COMMON_NAMES`].
fn common_names(row: &Row) -> usize {
    let last_words = row.filled().filter_map(|(_, cell)| cell.rsplit([' ', '_', '-']).next());
    last_words.filter(|word| COMMON_NAMES.split(',').any(|name| name.eq_ignore_ascii_case(word))).count()
}
