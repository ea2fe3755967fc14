//! A CSV file gives a record for each of its rows, or is rejected with the options that decide about the others.

use super::tests::{FILE, Generator, VALUES, assert_rejected, read};

#[test]
fn titles_totals_and_notes_are_skipped_only_by_an_option() {
    for (above, below, flags, options) in [
        ("Sales,,\n,,\n", "", "--header-line 3", "'header_line':3"),
        ("Sales\n", "", "--header-line 2", "'header_line':2"),
        ("Sales\nMarch\n2026\n", "", "--header-line 4", "'header_line':4"),
        ("Account,4711\nUpdated,2026-01-31\n\n", "", "--header-line 4", "'header_line':4"),
        ("Details,,Values\n", "", "--header-line 2", "'header_line':2"),
        ("# Exported today, 9:00\n", "", "--header-line 2", "'header_line':2"),
        ("", "Total,,9.50\n", "--skip-line 4", "'skip_lines':[4]"),
        ("", "\nPreliminary figures\n", "--last-line 4", "'last_line':4"),
        ("", "注：1\n2.x\n", "--last-line 3", "'last_line':3"),
        (
            "Sales\n",
            "Total,,9.50\n\nSource: shop\n",
            "--header-line 2 --skip-line 5 --last-line 6",
            "'header_line':2,'skip_lines':[5],'last_line':6",
        ),
    ] {
        let file = [above, FILE, below].concat();
        let error = read(&file, "").unwrap_err();
        assert!(error.ends_with(&format!("=> {flags}")), "{file}{error}");
        assert_eq!(read(&file, options).as_deref(), Ok(VALUES), "{file}");
    }
    assert_rejected(read("# by Ada\n# in May\n1,Ada\n2,Bo\n", ""), "line 1", "=> --skip-line 1 --skip-line 2");
}

#[test]
fn a_rejected_row_is_imported_with_the_option_that_the_error_names() {
    for (file, flag, options) in [
        ("brand,n\nShell,10\nBP,20\nTotal,30\n", "--keep-totals", "'keep_totals':true"),
        ("name,n\nAl,1\nBo,2\n\nCy\n", "--keep-text-rows", "'keep_text_rows':true,'ragged':true"),
        ("x,a,b,c,d,e,f,g,h\n,1,2,3,4,5,6,7,8\nAl,1,1,1,1,1,1,1,1\n", "--header-line 1", "'header_line':1"),
    ] {
        assert_rejected(read(file, ""), "line", flag);
        let rows = file.lines().filter(|line| !line.is_empty()).count() - 1;
        assert_eq!(read(file, options).unwrap().matches('{').count(), rows, "{file}");
    }
}

#[test]
fn a_generated_file_loses_no_row() {
    const ROWS: &str = "Al,1,2|Bo,2,4|Cy,3,6|Di,1,1|Ed,2,3|Total,3,6|Total,,3|Sum of all,,|Cy|\nCy|\nCy,1,2|# note|\
                        Source: shop|* estimated,,|,3,6|Notes,none|\nTotal,6";
    let (mut accepted, mut rejected) = (0, 0);
    for seed in 0..300 {
        let random = &mut Generator(seed);
        let mut lines = Vec::from_iter((0..2 + random.below(4)).map(|_| random.pick("Al,1,2|Bo,2,4|Di,1,1")));
        lines.insert(0, "name,a,b".to_owned());
        for _ in 0..=random.below(2) {
            let at = [0, random.below(lines.len()), lines.len()][random.below(3)];
            lines.insert(at, random.pick(ROWS));
        }
        let file = lines.join("\n");
        for options in ["", "'ragged':true"] {
            match read(&file, options) {
                Ok(values) => {
                    let header =
                        usize::from(!values.starts_with(r#"{"column1":"#) || !values.contains(r#""column2":"#));
                    assert_eq!(values.matches('{').count() + header, lines.len(), "{file}\n{values}");
                    accepted += 1;
                }
                Err(error) => {
                    assert!(error.contains("--"), "{file}\n{error}");
                    rejected += 1;
                }
            }
        }
    }
    assert!(accepted > 20 && rejected > 20, "{accepted} {rejected}");
}
