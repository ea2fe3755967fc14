//! CSV files are read with the right values, or rejected with their position and a remedy that works.

use std::sync::Arc;

use ottla_schemas::SchemaType;

use super::rows::MAX_COLUMNS;
use super::table::MAX_NULLS;
use super::*;
use crate::{Encoder, Format, Latest, Tree};

pub(super) const FILE: &str = "id,name,amount\n1,Zoë,12.50\n2,Bo,-3\n";
pub(super) const VALUES: &str = r#"{"id":1,"name":"Zoë","amount":12.50} {"id":2,"name":"Bo","amount":-3}"#;

fn validate(file: &[u8], options: &Options, key: Encoder, value: Encoder) -> Result<Import, InvalidFile> {
    let targets = (Target::new(key, None), Target::new(value, None));
    Import::validate(Source::Memory(file.to_vec().into()), options, targets, &mut |_| Ok(()))
}

/// `options` are the members of a JSON object, with single quotes. An error ends with the flags that resolve it.
fn import(file: &[u8], options: &str, key: Encoder, value: Encoder) -> Result<Vec<FileRecord>, String> {
    let options = serde_json::from_str(&format!("{{{}}}", options.replace('\'', "\""))).unwrap();
    let import = validate(file, &options, key, value)
        .map_err(|error| format!("{error} => {}", error.flags().unwrap_or_default()))?;
    Ok(import.records().map(Result::unwrap).collect())
}

/// What the import prints.
fn summary(file: impl AsRef<[u8]>) -> String {
    let Summary { notes, columns, .. } =
        validate(file.as_ref(), &Options::default(), Encoder::Plain, Encoder::Plain).unwrap().summary;
    Vec::from_iter(notes.into_iter().chain(columns.into_iter().map(|(_, kind)| kind))).join("\n")
}

pub(super) fn read(file: impl AsRef<[u8]>, options: &str) -> Result<String, String> {
    let records = import(file.as_ref(), options, Encoder::Plain, Encoder::Plain)?;
    Ok(records.into_iter().map(|record| record.json).collect::<Vec<_>>().join(" "))
}

/// Reads cells, separated by `|`, as column 2.
fn read_column(cells: &str, options: &str) -> Result<String, String> {
    let values = read(format!("k;v\nx;{}\n", cells.replace('|', "\nx;")), options)?;
    Ok(values.replace(r#"{"k":"x","v":"#, "").replace('}', "").replace('"', "'"))
}

#[track_caller]
pub(super) fn assert_rejected(outcome: Result<String, String>, position: &str, remedy: &str) {
    let error = outcome.unwrap_err();
    assert!(error.starts_with(position) && error.contains(remedy), "{position}, {remedy}: {error}");
}

#[test]
fn layouts_and_encodings_give_the_same_values() {
    for file in [
        FILE.trim_end().to_owned(),
        FILE.replace('\n', "\r\n"),
        FILE.replace('\n', "\r"),
        FILE.replace(',', "\t"),
        FILE.replace(',', " | "),
        FILE.replace(',', ";").replace('.', ","),
        FILE.replace('\n', ",\n\n  \n,,,\n"),
        FILE.replace("Bo", " \"Bo\" ").replace("12.50", "\"12.50\" "),
        format!("sep=:\r\n{}", FILE.replace(',', ":")),
        FILE.replace("2,Bo", "id,name,amount\n2,Bo"),
    ] {
        for file in [format!("\u{feff}{file}"), file] {
            let utf_16 = |bytes: fn(u16) -> [u8; 2]| file.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for bytes in [file.clone().into_bytes(), utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)] {
                assert_eq!(read(bytes, "").as_deref(), Ok(VALUES), "{file:?}");
            }
        }
    }
    assert_eq!(read(b"a\n\x80\xe9\n", "'encoding':'windows-1252'").unwrap(), r#"{"a":"€é"}"#);
}

#[test]
fn all_cells_of_a_column_decide_its_type() {
    for (cells, values) in [
        ("10115|01067|", "'10115' '01067' null"),
        ("=\"01067\"|10115", "'01067' '10115'"),
        ("+4930123456", "'+4930123456'"),
        ("1|12345678901234567890", "'1' '12345678901234567890'"),
        ("12345678901234567890.10|.5|\u{2212}1", "12345678901234567890.10 0.5 -1"),
        ("1.234|1\u{a0}234,5", "1234 1234.5"),
        ("1,234|12,34,567.80", "1234 1234567.80"),
        ("1.250E+01|1.5E+03", "12.50 1500"),
        ("TRUE|NA|false", "true null false"),
        ("38|40|XL", "'38' '40' 'XL'"),
        ("5|#N/A|..|6", "5 null null 6"),
        ("5|($1,200.50)", "5 -1200.50"),
        ("3/25/21|1/2/99", "'2021-03-25' '1999-01-02'"),
        ("01.02.2026", "'2026-02-01'"),
        ("2026-02-28 10:00:00.500Z|2024-02-29T23:59:50.0", "'2026-02-28T10:00:00.5Z' '2024-02-29T23:59:50'"),
        ("01/02/2026|13/02/2026", "'2026-02-01' '2026-02-13'"),
        ("1/2/2026 12:05 AM|1/13/2026", "'2026-01-02T00:05:00' '2026-01-13T00:00:00'"),
        ("5 Jan 2026|March 6, 2026|2026/04/07", "'2026-01-05' '2026-03-06' '2026-04-07'"),
        ("2026-01-05 10:00:00.25+0530", "'2026-01-05T10:00:00.25+05:30'"),
        ("1.2.10|10.0.0.1", "'1.2.10' '10.0.0.1'"),
        ("\" a;\"\"b\"\"\r\nc\"|5\" disk", r"' a;\'b\'\r\nc' '5\' disk'"),
    ] {
        assert_eq!(read_column(cells, "").as_deref(), Ok(values), "{cells}");
    }
}

#[test]
fn an_ambiguous_column_stays_text_until_an_option_resolves_it() {
    for (cells, flag, option, values) in [
        ("5|1.234", "--decimal-separator , for 1234", "'decimal_separator':','", "5 1234"),
        ("5|1,234", "--decimal-separator , for 1.234", "'decimal_separator':','", "5 1.234"),
        ("1.5|1,5", "notation of earlier rows", "'types':['v=text']", "'1.5' '1,5'"),
        ("|01/02/2026", "--date-order mdy for 2026-01-02", "'date_order':'mdy'", "null '2026-01-02'"),
        ("|1/31/55", "no century", "'date_order':'mdy'", "null '2055-01-31'"),
        ("2026-02-28|2026-02-30", "not a date", "'skip_lines':[3]", "'2026-02-28'"),
        ("5|tbd", "not a number", "'nulls':['tbd']", "5 null"),
        ("5|6%", "--type v=number", "'types':['v=number']", "5 6"),
        ("$5|5 €", "another unit", "'types':['v=text']", "'$5' '5 €'"),
        ("5|1.23457E+15", "--type v=number", "'types':['v=number']", "5 1234570000000000"),
        ("|192.168.178.101", "identifier", "'types':['v=text']", "null '192.168.178.101'"),
        ("5|12E3", "identifier", "'types':['v=text']", "'5' '12E3'"),
    ] {
        let printed = summary(format!("k;v\nx;{}\n", cells.replace('|', "\nx;")));
        assert!(printed.contains("in line 3") && printed.contains(flag), "{printed}");
        assert_eq!(read_column(cells, ""), read_column(cells, "'types':['v=text']"));
        assert_eq!(read_column(cells, option).as_deref(), Ok(values), "{cells}");
    }
    assert_rejected(read_column("1.5", "'decimal_separator':',','types':['v=number']"), "line 2", "does not match");
}

#[test]
fn the_whole_file_decides_notations_and_names() {
    for (file, first, printed) in [
        ("a;b\n1.234;2,5\n", "{'a':1234,'b':2.5}", "separator ','"),
        ("a,b\nx,1.234\ny,2.718\n", "{'a':'x','b':1.234}", "separator '.'"),
        ("a,b\n$1,$2\n", "{'a':1,'b':2}", "without the sign $"),
        ("kg;sku\n1.250;100.200.300\n", "{'kg':'1.250','sku':'100.200.300'}", "ambiguous"),
        ("pos\tqty\n1.1\t1.250\n", "{'pos':1.1,'qty':'1.250'}", "ambiguous"),
        ("a,b\n1/2/2026,1/13/2026\n", "{'a':'2026-01-02','b':'2026-01-13'}", "order mdy"),
        ("a\n31-Jan-26\n", "{'a':'31-Jan-26'}", "dmy for 2026-01-31, --date-order ymd for 2031-01-26"),
        ("a,date\nx,45000\n", "{'a':'x','date':45000}", "serial number"),
        ("size\nXL\n38\n40\n", "{'size':'XL'}", "not a number"),
        (",a,A,a_2,\n0,x,y,z,\n", "{'column1':0,'a':'x','A_3':'y','a_2':'z'}", "already taken"),
        ("Land,2020,2021\nPeru,5,6\n", "{'Land':'Peru','2020':5,'2021':6}", "integer"),
        ("1,Ada\n2,Bo\n", "{'column1':1,'column2':'Ada'}", "no header"),
        ("brand,price\nTotal,1.79\nEsso,1.80\n", "{'brand':'Total','price':1.79}", "labeled as totals"),
    ] {
        let values = read(file, "").unwrap().replace('"', "'");
        assert!(values.starts_with(first) && summary(file).contains(printed), "{values}\n{}", summary(file));
    }
}

#[test]
fn a_row_that_only_resembles_a_footer_or_a_total_is_data() {
    for (end, rows) in [("007,\nA4,", 6), ("=\"007\",", 5), ("A4,", 5), ("Dim Sum,4", 5)] {
        assert_eq!(read(format!("id,n\n1,1\n2,1\n3,1\n4,1\n{end}\n"), "").unwrap().matches('{').count(), rows, "{end}");
    }
    assert_rejected(read("color,n\n#fff,1\n#000,2\n#abc\n", ""), "line 4", "--ragged");
    assert_rejected(read("t,n,year\nAlien,1,1979\nHeat,0,1995\nTotal Recall,1,\n", ""), "line 4", "--keep-totals");
    assert_rejected(read("title,year\nAlien,1979\nMission: Impossible\n", ""), "line 3", "--ragged");
    assert_eq!(read("a,b,c\n1,2,\n3,4\n", ""), read("a,b,c\n1,2,\n3,4,\n", ""));
    for first in ["size,50,25,10", "p,0.5,0.9,1", "Al,1999,2050,2051", "Al,unknown,unknown,5"] {
        assert_rejected(read(format!("{first}\nBo,1,2,3\nCy,4,5,6\n"), ""), "line 1", "can be data");
    }
    assert_rejected(read(FILE.replace("1,Zoë", ",,$\n1,Zoë"), ""), "line 2", "second header");
}

#[test]
fn a_legacy_encoding_is_detected_or_among_the_candidates() {
    let texts = [
        ("gbk", "北京 上海 广州 深圳 交易时间 商品说明 支付方式 备注 已经完成 用户名称"),
        ("big5", "台北市 高雄市 交易時間 商品說明 付款方式 備註 已經完成 使用者名稱 臺灣銀行 資料來源"),
        ("shift_jis", "東京都 大阪府 お名前 ご利用日 支払い金額 コンビニ 北海道 株式会社 ありがとう 備考"),
        ("windows-1252", "Müller £5 café Straße España à 12€ São Genève Málaga"),
        ("windows-1251", "Москва город сумма товар оплата получатель дата название Россия количество"),
        ("windows-1250", "Łukasz Plzeň Třinec Győr Bankovní Důvod Částka zaúčtování příjemce účet"),
        ("macintosh", "Müller café Straße España Genève Málaga Köln Zürich été Gebühr"),
    ];
    for (label, text) in texts {
        let (encoding, words) =
            (encoding_rs::Encoding::for_label(label.as_bytes()).unwrap(), Vec::from_iter(text.split(' ')));
        for rows in (1..=words.len()).flat_map(|count| words.windows(count)) {
            let file = format!("name,n\n{},1\n", rows.join(",1\n"));
            match read(encoding.encode(&file).0, "") {
                Ok(values) => assert_eq!(values, read(&file, "").unwrap(), "{label}"),
                Err(error) => {
                    assert!(rows.len() < words.len() || label == "macintosh", "{error}");
                    assert!(rows.iter().any(|word| error.contains(word)), "{rows:?}: {error}");
                }
            }
        }
    }
    assert_rejected(read(b"a,b\nZo\xc3\xab,1\nZo\xeb,2\n", ""), "line 3, column 1", "not valid UTF-8");
}

#[test]
fn an_error_has_all_causes_and_flags_that_resolve_them() {
    let file = "a,b,c\n1,1/2/2026,x\n2,1/2/2026\n3,1/2/2026,x,y\nno,1/2/2026,x\n5,\"1\"/,x\n6,,\n7,,\n";
    let error = read(file, "'types':['a=number','b=date']").unwrap_err();
    assert_eq!(error.lines().count(), 5, "{error}");
    assert!(error.ends_with("=> --skip-line 6 --ragged --skip-line 4 --date-order dmy --skip-line 5"), "{error}");
    let error = read(format!("a,b\n{}", "1,2\nx,2\n".repeat(1_000)), "'types':['a=number']").unwrap_err();
    assert!(error.ends_with("and at least 180 more => "), "{error}");
    assert_rejected(read(format!("a,b\n{}", "r,1,2\n".repeat(300)), ""), "line 2", "a,b,column3 --header-line 1");
    assert_rejected(read(format!("a,b\n{}", "1,2\n1\n".repeat(1_000)), ""), "line 3", "=> --ragged");
}

#[test]
fn an_export_loads_again() {
    let columns = [
        ["-", "38", "+"],
        ["38", "40", "XL"],
        ["XL", "38", "40"],
        ["$1", "NA", "2"],
        ["=1", "a;@b", "'x"],
        ["Bo", " a ", "é\n\""],
    ];
    for (name, texts) in ["v", "2026", "Größe"].into_iter().flat_map(|name| columns.map(|texts| (name, texts))) {
        let rows = texts.map(|text| [Tree::number(7), Tree::text(text)]);
        let mut file = String::new();
        for row in [[Tree::text("n"), Tree::text(name)]].iter().chain(&rows) {
            crate::export::write_csv_row(row, &mut file);
        }
        let values = rows.map(|[n, text]| Tree::object([("n", n), (name, text)]).to_string()).join(" ");
        assert_eq!(read(&file, if texts[0] == "=1" { "'unescape_formulas':true" } else { "" }), Ok(values));
    }
    assert_eq!(read("\"a\",\"b\"\n", "").as_deref(), Ok(""));
    for file in ["n\n1\n\"\"\n", "n\r\n1\r\n\r\n2\r\n", "a,b\n1,2\n,\n\n3,4\n"] {
        assert!(summary(file).contains("without any value: 1"), "{file}");
    }
    assert_eq!(read_column("\"tea \t\"", "'trim':true").unwrap(), "'tea'");
}

#[test]
fn an_ambiguous_layout_is_rejected_until_an_option_resolves_it() {
    for (file, position, flag, option) in [
        (FILE.replace("1,Zoë", "no.,,EUR\n1,Zoë"), "line 2", "=> --skip-line 2", "'skip_lines':[2]"),
        (format!("{FILE}Total,,99\n"), "line 4, column 1 (id)", "=> --skip-line 4", "'skip_lines':[4]"),
        (format!("{FILE}3,Al\n"), "line 4, column 3", "--skip-line 4", "'skip_lines':[4]"),
        (format!("{FILE}3,Al, 2,\n"), "line 4, column 4", "--skip-line 4", "'skip_lines':[4]"),
    ] {
        assert_rejected(read(&file, ""), position, flag);
        assert_eq!(read(&file, option).as_deref(), Ok(VALUES), "{file}");
    }
    assert!(read("brand,price\nTotal,1.79\n", "'keep_totals':true").unwrap().contains("Total"));
}

#[test]
fn a_second_header_of_periods_is_rejected_but_words_for_missing_values_are_data() {
    for (file, last) in [
        ("s,2018,2019\na,1,2\n\ncity,2020,2021\nb,3,4\n", "--last-line 3"),
        ("s,2017,2018,2019\na,1,2,3\ncity,2000,2005,2010\nb,3,4,5\n", "--last-line 2"),
        ("s,2018-01-31,2019-01-31\na,1,2\nb,1,2\n\nt,2020-01-31,2021-01-31\nb,3,4\n", "--last-line 4"),
    ] {
        assert_rejected(read(file, ""), "line", last);
    }
    for file in [
        "s,w,h\na,1,2\nz,<LOD,n.d.\nb,3,4\n",
        "s,w,h\nz,n.d.,n.d.\na,1,2\nb,3,4\n",
        "s,2018,2019\na,1,2\nc,1,2\n\nb,1900,1987\n",
    ] {
        assert_eq!(read(file, "").unwrap().matches('{').count(), 3, "{file}");
    }
    assert!(summary("s,w,h\na,1,2\n\ncity,<18,>65\nb,3,4\n").contains("use --last-line 3"));
}

/// Generates files from a seed.
pub(super) struct Generator(pub(super) u64);

impl Generator {
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }

    pub(super) fn pick(&mut self, choices: &str) -> String {
        choices.split('|').nth(self.below(choices.split('|').count())).unwrap().to_owned()
    }

    /// Rows with one column of text and missing values of several kinds. The first three rows are complete.
    fn rows(&mut self, width: usize) -> Vec<String> {
        let (text, kinds) = (self.below(width), Vec::from_iter((0..width).map(|_| self.below(3))));
        let length = 4 + self.below(12) * self.below(12);
        let row = |row: usize| {
            let style = if row % 4 == 3 { self.below(8) } else { 7 };
            let (word, odd) = (self.pick("absent|k.A.|x"), self.below(width));
            let cell = |column: usize| match (style, kinds[column]) {
                _ if column == text => self.pick("Ada|Bo|New York"),
                (0, _) => self.pick("NA|-|n/a|..|#REF!"),
                (1, _) => word.clone(),
                (2, _) if column == odd => self.pick("|tbd|<5|12 kg"),
                (_, 0) => (100 + self.below(90)).to_string(),
                (_, 1) => format!("{}.25", 100 + self.below(90)),
                _ => format!("2026-03-{}", 10 + self.below(20)),
            };
            Vec::from_iter((0..width).map(cell)).join(",") + "\n"
        };
        (0..length).map(row).collect()
    }
}

#[test]
fn generated_tables_load_but_their_metadata_and_second_tables_do_not() {
    let labels = |pattern: &str, width: usize| {
        Vec::from_iter(('a'..).take(width).map(|letter| pattern.replace('*', &letter.to_string()))).join(",") + "\n"
    };
    for seed in 0..300 {
        let mut random = Generator(seed);
        let width = 3 + random.below(6);
        let (header, rows) = (labels("c*", width), random.rows(width));
        let table = header.clone() + &rows.concat();
        let values = read(&table, "").unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(values.matches('{').count(), rows.len(), "seed {seed}");
        let check = |file: &str, flags: &str, options: &str| {
            let error = read(file, "").err().unwrap_or_default();
            assert!(error.ends_with(&format!("=> {flags}")), "seed {seed}: {error}\n{file}");
            assert_eq!(read(file, options).as_ref(), Ok(&values), "seed {seed}");
        };

        let lines = Vec::from_iter(2..3 + random.below(3));
        let metadata = lines.iter().map(|_| labels(&random.pick("#tag+*|Question *?|m*/s|14*|EUR|{id:*}"), width));
        let file = header + &String::from_iter(metadata) + &rows.concat();
        let flags = Vec::from_iter(lines.iter().map(|line| format!("--skip-line {line}"))).join(" ");
        check(&file, &flags, &format!("'skip_lines':{lines:?}"));
        let kept = read(&file, "'keep_text_rows':true").unwrap();
        assert_eq!(kept.matches("\"ca\"").count(), rows.len() + lines.len(), "seed {seed}");

        let title = random.pick(&format!("|\n|Returns\n|\nReturns{}\n", ",".repeat(width - 1)));
        let other = if title.is_empty() { width } else { 3 + random.below(width - 2) };
        let file = [table, title.clone(), labels("d*", other), random.rows(other).concat()].concat();
        let last = 1 + rows.len() + usize::from(title.starts_with('\n'));
        check(&file, &format!("--last-line {last}"), &format!("'last_line':{last}"));
    }
}

#[test]
fn text_among_values_is_data_unless_it_resembles_a_header() {
    let rows = "Al,1,2\nBo,3,4\nCy,5,9\n";
    for (file, flags) in [
        ("city,n\n#loc,#affected\nRome,1\nOslo,2\n".to_owned(), "--skip-line 2"),
        ("city,n\n,kg\nRome,1\nOslo,2\n".to_owned(), "--skip-line 2"),
        ("a,b,c,d\ne,f,g,h\ni,j,k,l\n1,2,true,4\n".to_owned(), "--skip-line 2 --skip-line 3"),
        ("city,n\nRome,1\nOslo,2\n\nland,area\nPeru,5\n".to_owned(), "--last-line 4"),
        (format!("k,a,b\n{rows}\nSales,,\nland,2020,2021\n{rows}"), "--last-line 5"),
        (format!("k,a,b\n{rows}\nw,x,y,z\n{}", "1,2,3,4\n".repeat(300)), "--last-line 5"),
        (format!("k,a,b\n{rows}\nSales,,\nk,a,b\n{rows}"), "--skip-line 6"),
    ] {
        assert_rejected(read(file, "'header_line':1"), "line", &format!("=> {flags}"));
    }
    for data in ["Di,NA,-\n", "Di,<1,<2\n", "Di,tbd,7\n", "Di,ill,away\nEd,ill,1\nFa,2,away\n"] {
        let file = format!("k,a,b\n{data}{rows}{data}{rows}");
        for spaced in [file.replace('\n', "\n\n"), file.clone()] {
            assert_eq!(read(spaced, "").unwrap().matches('{').count(), file.lines().count() - 1, "{data}");
        }
    }
    let words = String::from_iter((0..1_001).map(|i| format!("{rows}Di,w{i},1\n")));
    assert!(read(format!("k,a,b\n{words}Ed,w0,w1\n"), "").is_ok());
    assert_rejected(read(format!("k,a,b\n{words}Ed,w1000,z\n"), ""), "line 4006", "--keep-text-rows");
    assert_rejected(read(FILE, "'last_line':0"), "--last-line", "at least 1");
}

#[test]
fn a_title_as_wide_as_the_header_is_not_taken_for_it() {
    for title in ["Customer list,March 2026", "Company,Acme", "Kunden,Stand März"] {
        for (table, first) in [
            ("name,city\nAda,Rome\nBo,Oslo\n", r#"{"name":"Ada","city":"Rome"}"#),
            ("Frucht,Farbe\nApfel,rot\nKirsche,rot\n", r#"{"Frucht":"Apfel","Farbe":"rot"}"#),
            ("Kunde,PLZ\nAda,01067\nBo,10115\n", r#"{"Kunde":"Ada","PLZ":"01067"}"#),
            ("Wer,Wo\nAda,a@x.org\nBo,b@x.org\n", r#"{"Wer":"Ada","Wo":"a@x.org"}"#),
        ] {
            let file = format!("{title}\n{table}");
            assert_rejected(read(&file, ""), "line 1, column 1", "--header-line 2");
            assert!(read(&file, "'header_line':2").unwrap().starts_with(first), "{file}");
        }
    }
    assert_rejected(read("Customers\nname\nAda\n", ""), "line 1, column 1", "--header-line 2");
}

#[test]
fn a_file_of_text_needs_evidence_of_its_header() {
    for (file, options) in [
        ("First Name,City\nAda,Kansas City\n", ""),
        ("fruit,color\nApple,red\n", ""),
        ("Frucht,Farbe\nApfel,rot\nKirsche,rot\n", ""),
        ("Wer,Wo\nAda,a@x.org\nBo,b@x.org\nCy,c@x.org\n", ""),
        ("Frucht,Farbe\nApfel,rot\n", "'key_column':'Frucht'"),
    ] {
        assert_eq!(read(file, options).unwrap(), read(file, "'header_line':1").unwrap());
    }
    for file in ["Ada,Rome\nBo,Oslo\n", "ada,a@x.org\nbo,b@x.org\n", "ada,open\nbo,done\ncy,open\n"] {
        assert_rejected(read(file, ""), "line 1, column 1", "--columns");
    }
}

#[test]
fn decimal_commas_are_suggested_only_if_every_row_is_one_number() {
    for file in ["1,2,3\n4,5,6\n", "1;50\n2;75\n", "1.5,2.5\n", "name,2026\nAda,5\n"] {
        let error = read(file, "").unwrap_err();
        assert!(error.contains("can be data") && !error.contains("decimal comma"), "{file}: {error}");
    }
    let file = "amount\n1.200,50\n3\n";
    assert_rejected(read(file, ""), "line 2", "--delimiter ';'");
    assert_eq!(read(file, "'delimiter':';'").unwrap(), r#"{"amount":1200.50} {"amount":3}"#);
}

#[test]
fn invalid_files_and_options_are_rejected() {
    for (file, options, position, cause) in [
        ("a,b\nx,\"y\nz,w\n", "", "line 2, column 2", "not closed"),
        ("a,b\nx,\"y\nz,\"w\"\n", "", "line 2, column 2", "not closed"),
        ("a,b\nx,\"y\nz,w\n", "'skip_lines':[2]", "line 2, column 2", "not closed"),
        ("a,b\nx,4\ny,5\nz,6\n,15\n", "", "line 5, column 2", "total"),
        ("Report,Customers\n,\nname,zip\nAda,01067\n", "", "line 1", "--header-line"),
        ("# by x, do not edit\nname,city\nAda,Rome\n", "", "line 1", "--header-line"),
        ("Report,Sales\nname,amount\nAda,5\n", "", "line 1, column 1", "=> --header-line 2"),
        ("amount\n1,50\n2,75\n", "", "line 2", "--delimiter ';'"),
        ("name,\nalice,\nbob,x\nc,4\n", "", "line 1", "--header-line"),
        ("Staff,Europe,\nname,city,job\nAl,Rome,x\n", "", "line 1", "=> --header-line 2"),
        ("a,b;c\nx,y;z\n", "", "line 1", "--delimiter"),
        ("name\nLee, Al\nKim, Bo\n", "", "line 1", "--header-line"),
        ("a,b\nx,\n", "'key_column':'b'", "line 2, column 2", "key is empty"),
        (FILE, "'key_column':'b'", "--key-column", "id, name, amount"),
        (FILE, "'skip_lines':[9]", "line 9", "--skip-line"),
        ("a,b\n", "", "the file", "no rows"),
        ("", "", "the file", "empty"),
        ("PK\u{3}\u{4}", "", "the file", "workbook"),
        ("{\"a\":1}\n", "", "line 1", "JSON"),
    ] {
        assert_rejected(read(file, options), position, cause);
    }
}

#[test]
fn line_numbers_and_limits_hold_in_large_files() {
    for end in ["\n", "\r\n", "\r"] {
        let file = format!("a,b\n{}x,oops\n", "\"é\né\",1\n\n".repeat(3_000)).replace('\n', end);
        assert_rejected(read(file, "'types':['b=number']"), "line 9002, column 2", "oops");
    }
    assert_rejected(
        read(format!("a\n\"{}", "x".repeat(rows::MAX_ROW_BYTES * 2)), "'delimiter':','"),
        "line 2",
        "longer",
    );
    assert_rejected(read("a,".repeat(MAX_COLUMNS + 1), ""), "line 1, column 2001", "at most");
    assert!(summary("é".repeat(501) + "\n1\n").contains("too long"));
    assert_rejected(read(FILE.to_owned() + &"# note\n".repeat(51), ""), "line 4", "1 cells");
    assert_rejected(read("a,b\n1,2\n".to_owned() + &"a,b\n".repeat(100_001), ""), "line 100003", "repeats");
    assert_rejected(read(FILE, &format!("'nulls':{:?}", ["x"; MAX_NULLS + 1])), "the limits", "--null");
    assert_rejected(read(FILE, &format!("'types':{:?}", ["id=text"; MAX_COLUMNS + 1])), "the limits", "--type");
    assert_rejected(read(FILE, &format!("'columns':{:?}", ["x"; MAX_COLUMNS + 1])), "--columns", "more than 2000");
}

#[test]
fn long_cells_are_not_parsed_expanded_or_quoted_in_full() {
    let number = format!("0.{}", "1".repeat(98));
    assert_eq!(read_column(&number, "").unwrap(), number);
    assert_eq!(read_column(&format!("{number}1"), "").unwrap(), format!("'{number}1'"));
    let date = |bytes: usize| format!("5 Jan{}2026", " ".repeat(bytes - 9));
    assert_eq!(read_column(&date(60), "").unwrap(), "'2026-01-05'");
    assert_eq!(read_column(&date(61), "").unwrap(), format!("'{}'", date(61)));
    assert_eq!(read_column("1E+38|1E+39", "'types':['v=number']").unwrap(), format!("1{} 1E+39", "0".repeat(38)));
    let error = read_column(&format!("1|{}", "é".repeat(5_000)), "'types':['v=number']").unwrap_err();
    assert!(error.contains("é\"…") && error.len() < 500, "{error}");
}

#[test]
fn a_schema_decides_the_types() {
    let format = |kind, text: &str| Arc::new(Format::new(&(kind, text.to_owned(), Vec::new())).unwrap());
    let encoder = |format| Encoder::Schema(Latest { subject: String::new(), version: 1, id: 1, format });
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"zip_code","type":"string"},{"name":"n","type":"int"},
        {"name":"price","type":["null",{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}]},
        {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}"#;
    let protobuf = "syntax = \"proto3\"; import \"google/protobuf/timestamp.proto\"; \
                    message R { string zip_code = 1; int32 n = 2; double price = 3; google.protobuf.Timestamp at = 4; }";
    let file = "id;Zip Code;n;price;at\n7;10115;2,0;1.234,25;31.01.2026 10:00\n";
    for (kind, schema, zip) in [(SchemaType::Avro, avro, "zip_code"), (SchemaType::Protobuf, protobuf, "zipCode")] {
        let value = format(kind, schema);
        let run = |file: &str, options: &str| {
            import(file.as_bytes(), options, encoder(format(SchemaType::Avro, "\"string\"")), encoder(value.clone()))
        };
        let record = run(file, "'key_column':'id'").unwrap().remove(0);
        assert_eq!(record.key.unwrap(), b"\0\0\0\0\x01\x027");
        let expected = format!(r#"{{"{zip}":"10115","n":2,"price":1234.25,"at":"2026-01-31T10:00:00Z"}}"#);
        assert_eq!(value.decode(&record.value[5..]).unwrap().to_string(), expected);
        assert!(run(file, "").unwrap_err().starts_with("line 1, column 1 (id): the schema has no such field"));
        assert!(run(&file.replace("2,0", "2,5"), "'key_column':'id'").unwrap_err().starts_with("line 2, column 3 (n)"));
    }
}

#[test]
fn exports_of_nested_fields_and_bytes_load_into_their_schema() {
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"b","type":"bytes"},{"name":"c","type":["null",
        {"type":"record","name":"C","fields":[{"name":"zip","type":"string"},{"name":"n","type":"int"}]}]}]}"#;
    let format = Arc::new(Format::new(&(SchemaType::Avro, avro.to_owned(), Vec::new())).unwrap());
    let encoder = || Encoder::Schema(Latest { subject: String::new(), version: 1, id: 1, format: format.clone() });
    let run = |file: &str, options: &str| -> Result<String, String> {
        let records = import(file.as_bytes(), options, Encoder::Plain, encoder())?;
        Ok(String::from_iter(records.iter().map(|record| format.decode(&record.value[5..]).unwrap().to_string())))
    };
    let first = r#"{"b":"0x00ff","c":{"zip":"10115","n":1}}"#;
    let others = r#"{"b":"0x00ff","c":{"zip":"","n":2}}{"b":"0x00ff","c":null}"#;
    assert_eq!(run("b,c.zip,c.n\n0x00ff,10115,1\n0x00ff,,2\n0x00ff,,\n", ""), Ok([first, others].concat()));
    let of_sql = "B,C\nAP8=,\"{\"\"ZIP\"\":\"\"10115\"\",\"\"N\"\":1}\"\n";
    let kept = validate(of_sql.as_bytes(), &Options::default(), Encoder::Plain, encoder()).unwrap();
    assert_eq!(kept.summary.columns[0].1, "text, not decoded without --type B=base64");
    assert_eq!(&kept.records().next().unwrap().unwrap().value[5..10], b"\x08AP8=");
    assert_eq!(run(of_sql, "'types':['B=base64']").as_deref(), Ok(first));

    let map = r#"{"type":"object","properties":{"m":{"type":"object","additionalProperties":true}}}"#;
    let format = Arc::new(Format::new(&(SchemaType::Json, map.to_owned(), Vec::new())).unwrap());
    let encoder = Encoder::Schema(Latest { subject: String::new(), version: 1, id: 1, format });
    assert_eq!(
        import(b"m.aB,m.c\n1,\"1\"\n", "", Encoder::Plain, encoder).unwrap()[0].json,
        r#"{"m":{"aB":1,"c":"1"}}"#
    );
}

#[test]
fn json_schema_formats_and_protobuf_wrappers_decide_the_types() {
    let run = |kind, schema: &str, file: &str| {
        let format = Arc::new(Format::new(&(kind, schema.to_owned(), Vec::new())).unwrap());
        let encoder = Encoder::Schema(Latest { subject: String::new(), version: 1, id: 1, format });
        import(file.as_bytes(), "", Encoder::Plain, encoder).map(|mut records| records.remove(0).json)
    };
    let members = r##""type":"object","required":["at"],"$defs":{"d":{"type":"string","format":"date"}},"properties":{
        "at":{"type":"string","format":"date-time"},"day":{"oneOf":[{"type":"null"},{"$ref":"#/$defs/d"}]}}"##;
    for draft in ["", r#""$schema":"https://json-schema.org/draft/2020-12/schema","#] {
        let json = |file: &str| run(SchemaType::Json, &format!("{{{draft}{members}}}"), file);
        let expected = r#"{"at":"2026-01-31T10:00:00Z","day":"2026-01-31"}"#;
        assert_eq!(json("at;day\n31.01.2026 10:00;31.01.2026\n").unwrap(), expected, "{draft}");
        assert_rejected(json("at;day\nsoon;31.01.2026\n"), "line 2, column 1", "is not a timestamp");
        assert_rejected(json("at;day\n;31.01.2026\n"), "line 2", "at");
    }
    let all_of = r#"{"type":"object","properties":{"at":{"allOf":[{"type":"string"},{"format":"date-time"}]}}}"#;
    assert_eq!(run(SchemaType::Json, all_of, "at\n31.01.2026 10:00\n").unwrap(), r#"{"at":"2026-01-31T10:00:00Z"}"#);
    let wrappers = "syntax = \"proto3\"; import \"google/protobuf/wrappers.proto\"; message R { \
                    google.protobuf.StringValue a = 1; google.protobuf.StringValue b = 2; \
                    google.protobuf.Int32Value n = 3; google.protobuf.BoolValue ok = 4; }";
    let record = run(SchemaType::Protobuf, wrappers, "a;b;n;ok\n20095;31.01.2026;2,0;yes\n").unwrap();
    assert_eq!(record, r#"{"a":"20095","b":"31.01.2026","n":2,"ok":true}"#);
}

#[test]
fn a_schema_with_more_fields_than_a_form_still_decides_names_and_types() {
    let fields: Vec<_> = (1..=501).map(|i| format!("string f{i} = {i};")).collect();
    let schema = format!("syntax = \"proto3\"; message R {{ {} }}", fields.join(" "));
    let format = Arc::new(Format::new(&(SchemaType::Protobuf, schema, Vec::new())).unwrap());
    let encoder = Encoder::Schema(Latest { subject: String::new(), version: 1, id: 1, format });
    assert_eq!(import(b"F501\n7\n", "", Encoder::Plain, encoder).unwrap()[0].json, r#"{"f501":"7"}"#);
}
