//! How clients set their properties: each passes those that it does not have on to a part of it.

/// Adds `names` and `set` to a struct of [`ottla_config::properties!`] with the fields `explicit` and that part.
macro_rules! settable {
    ($Name:ident with $part:ident: $Part:ty) => {
        impl $Name {
            /// The names of all properties.
            #[must_use]
            pub fn names() -> Vec<&'static str> {
                Self::ROWS.iter().map(|row| row.name).chain(<$Part>::names()).collect()
            }

            /// Sets properties, and resolves references such as `${env:PASSWORD}` with the `config.providers` among
            /// them. Use [`Self::set`] for untrusted properties, because providers read files and environment
            /// variables.
            ///
            /// # Errors
            /// Those of [`Self::set`], and when a reference cannot be resolved.
            pub fn set_with_providers(
                &mut self,
                properties: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
            ) -> Result<(), ConfigError> {
                providers::set_all(properties, |name, value| self.set(name, value))
            }

            /// Sets a property by Kafka's name.
            ///
            /// # Errors
            /// When the property is unknown or the value invalid.
            pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
                match self.set_field(name, value)? {
                    Some(name) => {
                        self.explicit.insert(name);
                    }
                    None if <$Part>::names().contains(&name) => self.$part.set(name, value)?,
                    None => unserved::set(name, value, Self::names())?,
                }
                Ok(())
            }
        }
    };
}
pub(super) use settable;
