//! [`DecimalMode`]: how decimal numbers appear in records.

use ottla_connect_api::data::{Decimal, Logical, Schema, Type, Value};

use super::schemas::{field, structure, with_parameter};

/// `decimal.handling.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DecimalMode {
    /// Kafka Connect's decimal numbers.
    Precise,
    /// Floating-point numbers.
    Double,
    /// Text.
    String,
}

impl DecimalMode {
    /// The schema of a column with a fixed number of digits after the point.
    pub(crate) fn schema(self, precision: i32, scale: i32) -> Schema {
        match self {
            Self::Precise => {
                with_parameter(Logical::Decimal { scale }.schema(), "connect.decimal.precision", precision)
            }
            Self::Double => Schema::new(Type::Float64),
            Self::String => Schema::new(Type::String),
        }
    }

    /// The schema of a column whose numbers have any number of digits after the point.
    pub(crate) fn variable_schema(self) -> Schema {
        if self != Self::Precise {
            return self.schema(0, 0);
        }
        let fields = vec![field("scale", Schema::new(Type::Int32)), field("value", Schema::new(Type::Bytes))];
        let schema = structure("io.debezium.data.VariableScaleDecimal", 1, fields);
        Schema { doc: Some("Variable scaled decimal".to_owned()), ..schema }
    }

    /// The value of a number that a database wrote as text. `None` if it has no form in this mode.
    pub(crate) fn value(self, text: &str, scale: i32) -> Option<Value> {
        match self {
            Self::Precise => Some(Value::Bytes(Decimal::integer(text, scale)?.into())),
            Self::Double => text.parse().ok().map(Value::Float64),
            Self::String => Some(Value::String(special(text).unwrap_or(text).to_owned())),
        }
    }

    /// The same for [`Self::variable_schema`]. Zeros at the end do not count.
    pub(crate) fn variable_value(self, text: &str) -> Option<Value> {
        if self != Self::Precise {
            return self.value(text, 0);
        }
        let shortest = if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
        let number = Decimal::parse(shortest)?;
        Some(Value::Struct(vec![Value::Int32(number.scale()), Value::Bytes(number.to_bytes().into())]))
    }
}

/// Debezium's name of a value that is no number.
fn special(text: &str) -> Option<&'static str> {
    match text {
        "NaN" => Some("NAN"),
        "Infinity" => Some("POSITIVE_INFINITY"),
        "-Infinity" => Some("NEGATIVE_INFINITY"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(bytes: &[u8]) -> Value {
        Value::Bytes(bytes.to_vec().into())
    }

    #[test]
    fn numbers_have_the_form_of_their_mode() {
        use DecimalMode::{Double, Precise, String};
        assert_eq!(Precise.value("12.5", 2), Some(bytes(&[4, 0xe2])));
        assert_eq!(Precise.value("NaN", 2), None);
        assert_eq!(Double.value("12.5", 2), Some(Value::Float64(12.5)));
        assert_eq!(String.value("12.50", 2), Some(Value::String("12.50".to_owned())));
        assert_eq!(String.value("-Infinity", 0), Some(Value::String("NEGATIVE_INFINITY".to_owned())));
        let cases = [("1.500", 1, vec![15]), ("100", 0, vec![100]), ("100.00", 0, vec![100]), ("0", 0, vec![0])];
        for (text, scale, digits) in cases {
            let expected = Value::Struct(vec![Value::Int32(scale), bytes(&digits)]);
            assert_eq!(Precise.variable_value(text), Some(expected), "{text}");
        }
        assert_eq!(Precise.schema(9, 2).parameters["connect.decimal.precision"], "9");
    }
}
