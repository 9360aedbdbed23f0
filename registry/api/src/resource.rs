//! A kind of named document. One type gives its four endpoints, and the clients treat all kinds alike.

use std::fmt::{self, Debug};
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, IgnoredAny, MapAccess};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::endpoint::{Document, Endpoint, Method, One, Permission, Route, list};
use crate::parameters::{Parameter, ParameterError, Parameters};
use crate::patterns::HasPatterns;
use roadstead_types::message::Message;

pub trait Resource: Clone + Debug + Send + Sync + 'static {
    /// Such as `policy`.
    const NOUN: &'static str;
    /// The segment of the path, and the field of the list, such as `policies`.
    const PLURAL: &'static str;
    const REPOSITORY_ADMINS: RepositoryAdminAccess;
    /// Whether an object can belong to a team. Its name then begins with that of the team, as in `shop+cleanup`.
    const CAN_BE_OF_TEAM: bool = false;
    /// What `PUT` and `DELETE` do, for the description.
    const PUT: &'static str;
    const DELETE: &'static str;
    /// See [`Route::refusals`].
    const PUT_REFUSALS: &'static [(u16, &'static str)] = &[];
    /// A file that `apply` accepts, in YAML. Its help prints it.
    const SAMPLE: &'static str;

    /// What users write.
    type Spec: Document + HasPatterns;
    /// What the registry returns: the name, the spec and the state.
    type Object: Document;

    fn name(object: &Self::Object) -> &str;
    fn spec(object: Self::Object) -> Self::Spec;

    fn list() -> List<Self> {
        List(PhantomData)
    }

    fn get(name: &str) -> Get<Self> {
        Get { name: name.to_owned(), kind: PhantomData }
    }

    fn put(name: &str) -> Put<Self> {
        Put { name: name.to_owned(), kind: PhantomData }
    }

    fn delete(name: &str) -> Delete<Self> {
        Delete { name: name.to_owned(), kind: PhantomData }
    }
}

/// What those who administer only some repositories can do with the objects that are about them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepositoryAdminAccess {
    None,
    Read,
    Write,
}

/// The result of a test request to a receiver or an upstream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConnectionTest {
    pub address: String,
    /// Null if it has answered as it should.
    pub error: Option<Message>,
}

pub type Endpoints<R> = list![One<List<R>>, One<Get<R>>, One<Put<R>>, One<Delete<R>>];

#[derive(Clone, Debug)]
pub struct List<R>(PhantomData<R>);

impl<R: Resource> Endpoint for List<R> {
    type Body = ();
    type Response = Objects<R>;

    fn route() -> Route {
        let description = format!("Lists the {}, sorted by name.", R::PLURAL);
        Route::new::<Self>(Method::GET, R::PLURAL.into(), format!("api_list_{}", R::PLURAL), &description)
    }

    fn read(_: &Parameters) -> Result<Self, ParameterError> {
        Ok(R::list())
    }

    fn write(&self, _: &mut Parameters) {}

    fn permission(&self) -> Permission<'_> {
        Permission::Administrator
    }

    fn is_for_repository_admins(&self) -> bool {
        R::REPOSITORY_ADMINS >= RepositoryAdminAccess::Read
    }
}

/// Declares an endpoint for one object.
macro_rules! object_endpoint {
    ($type:ident = $method:ident ($body:ty) -> $response:ty, $access:ident, $description:expr, $refusals:expr) => {
        #[derive(Clone, Debug)]
        pub struct $type<R> {
            pub name: String,
            kind: PhantomData<R>,
        }

        impl<R: Resource> Endpoint for $type<R> {
            type Body = $body;
            type Response = $response;

            fn route() -> Route {
                let name = format!("api_{}_{}", stringify!($method).to_lowercase(), R::NOUN);
                let route = Route::new::<Self>(Method::$method, format!("{}/{{name}}", R::PLURAL), name, $description);
                Route { parameters: String::describe("name", ""), refusals: $refusals, ..route }
            }

            fn read(parameters: &Parameters) -> Result<Self, ParameterError> {
                Ok(Self { name: parameters.get("name")?, kind: PhantomData })
            }

            fn write(&self, parameters: &mut Parameters) {
                parameters.add("name", &self.name);
            }

            fn permission(&self) -> Permission<'_> {
                Permission::Administrator
            }

            fn is_for_repository_admins(&self) -> bool {
                R::REPOSITORY_ADMINS >= RepositoryAdminAccess::$access
            }

            fn subject(&self) -> Option<&str> {
                Some(&self.name)
            }
        }
    };
}
object_endpoint!(Get = GET(()) -> R::Object, Read, &format!("Returns one {}.", R::NOUN), &[(404, "It does not exist")]);
object_endpoint!(Put = PUT(R::Spec) -> R::Object, Write, R::PUT, R::PUT_REFUSALS);
object_endpoint!(Delete = DELETE(()) -> (), Write, R::DELETE, &[]);

/// All objects of a kind: `{"policies": […]}`.
pub struct Objects<R: Resource>(pub Vec<R::Object>);

impl<R: Resource> Debug for Objects<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(R::name)).finish()
    }
}

impl<R: Resource> Serialize for Objects<R> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([(R::PLURAL, &self.0)])
    }
}

impl<'de, R: Resource> Deserialize<'de> for Objects<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor<R>(PhantomData<R>);
        impl<'de, R: Resource> de::Visitor<'de> for Visitor<R> {
            type Value = Objects<R>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "an object with the field `{}`", R::PLURAL)
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Objects<R>, A::Error> {
                let mut objects = None;
                while let Some(key) = map.next_key::<String>()? {
                    if key == R::PLURAL {
                        objects = Some(map.next_value()?);
                    } else {
                        map.next_value::<IgnoredAny>()?;
                    }
                }
                objects.map(Objects).ok_or_else(|| de::Error::missing_field(R::PLURAL))
            }
        }
        deserializer.deserialize_map(Visitor(PhantomData))
    }
}

impl<R: Resource> JsonSchema for Objects<R> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        R::PLURAL.into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let objects = generator.subschema_for::<Vec<R::Object>>();
        json_schema!({ "type": "object", "properties": { (R::PLURAL): objects }, "required": [R::PLURAL] })
    }
}
